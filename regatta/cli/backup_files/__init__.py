"""What `regatta backup` and `regatta restore` share, and backups for the original Regatta."""
