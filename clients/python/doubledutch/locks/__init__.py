"""Acquires, leases and sessions."""
