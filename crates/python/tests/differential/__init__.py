"""Modules of a user, which travel with the calls."""
