"""The half of `Executor` that runs at the requester. specs/protocol/executor.md says how it works.

| module | job |
| --- | --- |
| `executor` | the public class |
| `audience` | who may run the calls |
| `roads` | what differs between the sandbox and native tasks |
| `pieces`, `pickling`, `sources`, `classes` | turn functions and arguments into bytes |
| `state`, `reach`, `origins` | send the globals of the user's modules that this code can reach |
| `modules`, `installed`, `extras` | find the code that these need |
| `zone`, `folders` | send the caller's time zone and folders |
| `effects`, `output` | store the files that calls wrote, or fail them for what they missed |
| `calls` | futures, and their division into chunks |
| `dispatcher`, `job` | submit chunks as jobs, and fetch their answers |
| `plain`, `forms` | read answers without trusting them |
| `instances`, `arrays`, `frames`, `science` | build objects, and values of numpy, pandas, scipy |
| `models`, `trees` | check the models of scikit-learn |
| `daemon`, `display` | talk to the daemon, and to the user |
"""
