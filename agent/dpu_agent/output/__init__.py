"""Output formats for users and scripts.

`documents` builds the JSON for plans and status, and `console` renders the same documents as text, so the two always
agree. `replay` saves and loads observations, and `logs` configures logging.
"""
