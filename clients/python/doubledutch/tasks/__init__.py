"""Task claims, `once` and jobs."""
