"""One request on one connection."""
