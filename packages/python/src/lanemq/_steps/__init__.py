"""What a running job stores in its log: steps, waits, children and output."""
