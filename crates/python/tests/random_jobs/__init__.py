"""Random ordinary jobs, run through real daemons and as plain local processes."""
