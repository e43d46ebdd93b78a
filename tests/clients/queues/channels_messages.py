"""Django Channels: large messages to single channels and to a group, on the Redis layer."""

import asyncio

from channels.layers import channel_layers
from django.conf import settings
from rounds import PAYLOAD, PORT, WAIT_S, rounds


async def receive(layer, channel, count):
    messages = [await layer.receive(channel) for _ in range(count)]
    assert {it["payload"] for it in messages} == {PAYLOAD}
    return sorted(it["number"] for it in messages)


async def main():
    host = {"address": f"redis://127.0.0.1:{PORT}", "socket_timeout": WAIT_S}
    backend = {"BACKEND": "channels_redis.core.RedisChannelLayer", "CONFIG": {"hosts": [host]}}
    settings.configure(CHANNEL_LAYERS={"default": backend})
    sender, *layers = (channel_layers.make_backend("default") for _ in range(3))
    members = [(layer, await layer.new_channel()) for layer in layers]
    for layer, channel in members:
        await layer.group_add("room", channel)
    for numbers in rounds():
        receivers = [*members, (sender, "worker")]
        receiving = asyncio.gather(*(receive(*it, len(numbers)) for it in receivers))
        for number in numbers:
            message = {"type": "note", "number": number, "payload": PAYLOAD}
            await sender.group_send("room", message)
            await sender.send("worker", message)
        assert await asyncio.wait_for(receiving, WAIT_S) == [list(numbers)] * len(receivers)
    for layer in (*layers, sender):
        await layer.flush()


asyncio.run(main())
