"""Lets Python sleep under a false clock. faked.py puts this folder on Python's path.

Under libfaketime 0.9.10 with a true monotonic clock, Python 3.11's `time.sleep` fails with EINVAL. That would end
lend-keys, and also the systemctl.py that should restart it.
"""

import select
import time


def sleep(seconds: float) -> None:
    select.select([], [], [], seconds)


setattr(time, "sleep", sleep)  # noqa: B010
