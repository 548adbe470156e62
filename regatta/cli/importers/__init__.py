"""Pairs in files that people, spreadsheets and other stores write."""
