"""How a new node gets into a cluster: discovery, its request, and a member's decision."""
