"""Renews the leases, sessions and task claims of a client. keeper.py shows the path of one renewal."""
