"""Returns keys to their earlier values, and brings deleted tables back."""
