"""HTTP requests, with retries and failover."""
