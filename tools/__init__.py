"""Build helpers, and generators of the files in docs/ and deploy/."""
