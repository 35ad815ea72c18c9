"""Times a large table from a bucket into a bucket, with mishaps, and prints each process's peak memory.

Usage: bench_bulk.py ROWS
"""

import resource
import sys
import time

from tables import double_with_mishaps, site


def main(rows: int) -> None:
    with site(servers=3, workers=2) as here:
        began = time.monotonic()

        def tell(step: str) -> None:
            nonlocal began
            if step.startswith("the table"):
                began = time.monotonic()
            processes = [*here.cluster.servers, *here.cluster.workers]
            peaks = ", ".join(f"{process.log.stem} {process.memory_mib('VmHWM'):.0f}" for process in processes)
            commands = resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss / 1024
            print(f"{time.monotonic() - began:6.1f} s  {step}. Peak MiB: {peaks}, ended processes {commands:.0f}")

        double_with_mishaps(here, rows, tell)


if __name__ == "__main__":
    main(int(sys.argv[1]))
