"""The workers behind `Queue.work`, `Queue.work_async` and `python -m peerq work`."""
