"""Two-phase commit for clients: PREPARE TRANSACTION, COMMIT PREPARED and ROLLBACK PREPARED.

`protocol` orders the steps, `store` holds the decisions, and `service` runs both for sessions.
"""
