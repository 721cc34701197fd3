"""The client for Chronik, a durable log service. Start with Client or AsyncClient."""

from . import types
from ._async.client import AsyncClient
from ._async.feed import AsyncFeed, AsyncRecords
from ._async.group import AsyncGroup
from ._async.job import AsyncJob
from ._async.jobs import AsyncDeadLetters, AsyncJobHandle, AsyncJobList
from ._async.key import AsyncKeyHandle
from ._async.keys import AsyncKeys
from ._async.lease import AsyncLease
from ._async.member import AsyncGroupBatch
from ._async.producer import AsyncDelivery, AsyncProducer
from ._async.queue import AsyncQueue
from ._async.schedule import AsyncSchedule
from ._async.schemas import AsyncSchemas
from ._async.topic import AsyncTopic
from ._async.transactions import AsyncTransactions
from ._encoding import JSONEncoder
from ._jobs import DeadLetter, JobID, JobState, ListedJob
from ._messages import Message
from ._reads import ReadOptions, SearchOptions
from ._records import Page, Record, WriteResult
from ._sync.client import Client
from ._sync.feed import Feed, Records
from ._sync.group import Group
from ._sync.job import Job
from ._sync.jobs import DeadLetters, JobHandle, JobList
from ._sync.key import KeyHandle
from ._sync.keys import Keys
from ._sync.lease import Lease
from ._sync.member import GroupBatch
from ._sync.producer import Delivery, Producer
from ._sync.queue import Queue
from ._sync.schedule import Schedule
from ._sync.schemas import Schemas
from ._sync.topic import Topic
from ._sync.transactions import Transactions
from ._webhooks import Webhook, verify_webhook
from .errors import (
    AuthenticationError,
    BatchError,
    ChronikError,
    ClosedError,
    ConflictError,
    InvalidRequestError,
    JobCanceledError,
    JobDeadError,
    JobResultError,
    JobSkippedError,
    JobTimeoutError,
    LeaseLostError,
    NetworkError,
    NotFoundError,
    PermissionDeniedError,
    Postpone,
    PreconditionFailedError,
    RateLimitError,
    Reject,
    Release,
    RequestTimeoutError,
    ResultTimeoutError,
    ResultUnavailableError,
    StreamClosedError,
    UnavailableError,
    WebhookVerificationError,
)

__all__ = [
    "AsyncClient",
    "AsyncDeadLetters",
    "AsyncDelivery",
    "AsyncFeed",
    "AsyncGroup",
    "AsyncGroupBatch",
    "AsyncJob",
    "AsyncJobHandle",
    "AsyncJobList",
    "AsyncKeyHandle",
    "AsyncKeys",
    "AsyncLease",
    "AsyncProducer",
    "AsyncQueue",
    "AsyncRecords",
    "AsyncSchedule",
    "AsyncSchemas",
    "AsyncTopic",
    "AsyncTransactions",
    "AuthenticationError",
    "BatchError",
    "ChronikError",
    "Client",
    "ClosedError",
    "ConflictError",
    "DeadLetter",
    "DeadLetters",
    "Delivery",
    "Feed",
    "Group",
    "GroupBatch",
    "InvalidRequestError",
    "JSONEncoder",
    "Job",
    "JobCanceledError",
    "JobDeadError",
    "JobHandle",
    "JobID",
    "JobList",
    "JobResultError",
    "JobSkippedError",
    "JobState",
    "JobTimeoutError",
    "KeyHandle",
    "Keys",
    "Lease",
    "LeaseLostError",
    "ListedJob",
    "Message",
    "NetworkError",
    "NotFoundError",
    "Page",
    "PermissionDeniedError",
    "Postpone",
    "PreconditionFailedError",
    "Producer",
    "Queue",
    "RateLimitError",
    "ReadOptions",
    "Record",
    "Records",
    "Reject",
    "Release",
    "RequestTimeoutError",
    "ResultTimeoutError",
    "ResultUnavailableError",
    "Schedule",
    "Schemas",
    "SearchOptions",
    "StreamClosedError",
    "Topic",
    "Transactions",
    "UnavailableError",
    "Webhook",
    "WebhookVerificationError",
    "WriteResult",
    "types",
    "verify_webhook",
]
