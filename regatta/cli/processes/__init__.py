"""Runs the commands of `regatta lock` and `regatta watch`, and stops their whole process trees."""
