"""The console: pages that show people a node, on the operators' port, and the JSON behind them.

Nothing here is loaded before somebody asks for a page.
"""
