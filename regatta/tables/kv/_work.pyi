def command_work_us(command: bytes) -> int:
    """Estimate the time that the data thread needs for an encoded Command, in microseconds."""
