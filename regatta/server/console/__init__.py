"""The web console on the admin port: its pages, and the JSON API behind them.

Nothing here is loaded until the first console request.
"""
