"""Lua scripts. They run in a child process together with their commands, on copies of their keys.

The transaction stays in the serving process, which locks keys, lends them, and commits the changes.
So a child has no session and no role of its own, and its death commits nothing.

    in the serving process   evaluation, lending, library, registry, processes
    in the child             child, calls, borrowed, read_ahead, interpreter, values, loading;
                             functions and the folder lua, for the sandbox and its libraries
    between them             messages, flags
"""
