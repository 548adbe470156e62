"""Reads key-value pairs from files written by people, spreadsheets and other stores."""
