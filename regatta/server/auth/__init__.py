"""Authorization: tokens for whole services, and an ACL file with permissions on tables."""
