"""Authorization: tokens for whole services, and an access-control file with rights on tables."""
