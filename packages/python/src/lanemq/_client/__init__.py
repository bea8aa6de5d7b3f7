"""Plain messages, keys and transactions: the client and the consumer."""
