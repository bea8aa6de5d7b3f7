"""How values and jobs are written as JSON, and read again."""
