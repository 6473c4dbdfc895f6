"""What happens to leases and to their work at an exit, a signal or an interruption."""
