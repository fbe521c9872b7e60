"""The half of `Executor` that runs in tasks. It travels with each job: specs/protocol/executor.md.

These modules import only each other and the standard library. They run on the Python of the
sandbox, which need not be the requester's.
"""
