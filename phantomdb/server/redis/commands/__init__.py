"""The commands on keys, with the replies and error texts of Redis 7.0.

A command is `async def name(db, args)`; `args` excludes the command's name, and its keys are
already loaded. It checks everything before it changes anything, since a failed command inside MULTI
or a script leaves the transaction standing.
"""
