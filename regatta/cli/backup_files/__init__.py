"""Code shared by `regatta backup` and `regatta restore`, storage in S3, and Go Regatta's format."""
