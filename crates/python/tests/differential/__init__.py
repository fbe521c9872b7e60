"""Modules of a user, which travel with the calls."""

# Python 3.11 cannot install these.
SANDBOX_VERSIONS = ["numpy==2.5", "scipy==1.18"]
