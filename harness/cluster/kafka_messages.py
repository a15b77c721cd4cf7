"""kafka-python's classes for the requests that the harness sends on its own connections."""

import warnings

with warnings.catch_warnings():
    # It reads its schemas with a deprecated function, which fails under `pytest -W error`.
    warnings.simplefilter("ignore", DeprecationWarning)
    from kafka.net.sasl.scram import ScramClient
    from kafka.protocol.admin import DeleteRecordsRequest, DeleteRecordsResponse
    from kafka.protocol.consumer import ListOffsetsRequest, ListOffsetsResponse
    from kafka.protocol.metadata import MetadataRequest, MetadataResponse
    from kafka.protocol.producer import InitProducerIdRequest, InitProducerIdResponse
    from kafka.protocol.sasl import (
        SaslAuthenticateRequest,
        SaslAuthenticateResponse,
        SaslHandshakeRequest,
        SaslHandshakeResponse,
    )

__all__ = [
    "RESPONSES",
    "DeleteRecordsRequest",
    "InitProducerIdRequest",
    "ListOffsetsRequest",
    "MetadataRequest",
    "SaslAuthenticateRequest",
    "SaslHandshakeRequest",
    "ScramClient",
]

RESPONSES = {
    response.API_KEY: response
    for response in (
        DeleteRecordsResponse, ListOffsetsResponse, MetadataResponse, SaslAuthenticateResponse,
        SaslHandshakeResponse, InitProducerIdResponse,
    )
}  # fmt: skip
"""The response classes by API key."""
