"""The half of `Executor` that runs at the requester. specs/executor.md says how it works.

| module | job |
| --- | --- |
| `executor` | the public class |
| `roads` | what differs between the sandbox and native tasks |
| `pickling`, `sources`, `classes` | turn functions and arguments into bytes |
| `modules`, `installed` | find the code that these need |
| `pitfalls` | warns of state that tasks will not share |
| `calls` | futures, and their division into chunks |
| `dispatcher`, `job` | submit chunks as jobs, and fetch their answers |
| `plain`, `forms` | read answers without trusting them |
| `daemon`, `display` | talk to the daemon, and to the user |
"""
