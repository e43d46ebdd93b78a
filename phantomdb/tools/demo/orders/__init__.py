"""The demo's shop: `saga` is the application, `run` places orders and kills processes."""
