"""A client for Rebound's HTTP API. Start with `Client`; `types` has the shapes of the answers."""

from . import types
from .client import Client, Visit
from .jobs import Job, NothingLeft
from .server import BadPhoto, File, Photo, serve
from .transport import Problem

__all__ = ["BadPhoto", "Client", "File", "Job", "NothingLeft", "Photo", "Problem", "Visit", "serve", "types"]
