"""Code shared by `regatta backup` and `regatta restore`, and the Go Regatta backup format."""
