"""The agent's local HTTP API: liveness, readiness, status, plan and metrics.

The API is read-only and unauthenticated, so it listens only on loopback or a Unix socket. `address` and `listening`
have no heavy imports, which lets the agent open its socket at once and load FastAPI later.
"""
