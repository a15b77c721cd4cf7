"""The layouts of the APIs that can get errors, by API key. `messages` has their notation."""

from fault_agent.proxy.messages import Layout

_MEMBER = "group:str generation:i32 member:str instance:str@3"
_PRODUCER = "producer:i64 epoch:i16"
_FAILED = "parts[ index:i32 error:i16 ] ]"
_OFFSETS = "parts[ index:i32 offset:i64=-1 epoch:i32@5=-1 metadata:str= error:i16 ] ]"
_COORDINATOR = "node:i32{0}=-1 host:str{0}= port:i32{0}=-1"
_HEARTBEAT = "throttle:i32 error:i16 text:str=null id:str=null epoch:i32= interval:i32= none:i8=-1"
_SHARED = "throttle:i32 top:i16 text:str=null lock:i32@{} topics:ints= nodes:ints="

LAYOUTS = {
    0: Layout(  # Produce. Clients retry UNKNOWN_PRODUCER_ID unchanged if `start` is -1.
        9, 13,
        "transaction:str@3 acks:i16 timeout:i32 "
        "topics[ name:str@-12 id:uuid@13 parts[ index:i32 records:bytes ] ]",
        "topics[ name:str@-12 id:uuid@13 parts[ index:i32 error:i16 offset:i64=-1 time:i64@2=-1 "
        "start:i64@5=0 invalid@8=[ index:i32 text:str ] text:str@8=null ] ] throttle:i32@1",
    ),
    1: Layout(  # Fetch
        12, 18,
        "replica:i32@-14 wait:i32 least:i32 most:i32@3 isolation:i8@4 session:i32@7",
        "throttle:i32@1 top:i16@7 session:i32@7=0 topics=[ name:str@-12 id:uuid@13 parts[ "
        "index:i32 error:i16 end:i64=-1 stable:i64@4=-1 start:i64@5=-1 "
        "aborted@4=[ producer:i64 first:i64 ] replica:i32@11=-1 records:bytes= ] ]",
    ),
    2: Layout(  # ListOffsets
        6, 11, "",
        "throttle:i32@2 topics[ name:str parts[ index:i32 error:i16 old@-0=[ offset:i64 ] "
        "time:i64@1=-1 offset:i64@1=-1 epoch:i32@4=-1 ] ]",
    ),
    3: Layout(  # Metadata
        9, 13, "",
        "throttle:i32@3 brokers[ node:i32 host:str port:i32 rack:str@1 ] cluster:str@2 "
        "controller:i32@1 topics[ top:i16 name:str id:uuid@10 internal:i8@1 parts[ error:i16 "
        "index:i32 leader:i32=-1 epoch:i32@7 replicas:ints isr:ints offline:ints@5 ] "
        "operations:i32@8 ] operations:i32@8-10 top:i16@13",
    ),
    8: Layout(  # OffsetCommit
        8, 10,
        "group:str generation:i32@1 member:str@1 instance:str@7 retention:i64@2-4 topics[ "
        "name:str@-9 id:uuid@10 parts[ index:i32 offset:i64 epoch:i32@6 time:i64@1-1 text:str ] ]",
        f"throttle:i32@3 topics[ name:str@-9 id:uuid@10 {_FAILED}",
    ),
    9: Layout(  # OffsetFetch
        6, 10,
        "group:str@-7 topics@-7[ name:str parts:ints ] groups@8[ group:str member:str@9 "
        "epoch:i32@9 topics[ name:str@-9 id:uuid@10 parts:ints ] ] stable:i8@7",
        f"throttle:i32@3 topics@-7=[ name:str {_OFFSETS} top:i16@2-7 "
        f"groups@8[ group:str topics=[ name:str@-9 id:uuid@10 {_OFFSETS} top:i16 ]",
    ),
    10: Layout(  # FindCoordinator
        3, 6, "key:str@-3 key_type:i8@1",
        f"throttle:i32@1 error:i16@-3 text:str@1-3=null {_COORDINATOR.format('@-3')} "
        f"all@4[ key:str {_COORDINATOR.format('')} error:i16 text:str=null ]",
    ),
    11: Layout(  # JoinGroup
        6, 9, "group:str session_ms:i32 rebalance_ms:i32@1 member:str instance:str@5",
        "throttle:i32@2 error:i16 generation:i32=-1 type:str@7=null protocol:str@-6= "
        "protocol:str@7=null leader:str= skip:i8@9 member:str members:ints=",
    ),
    12: Layout(4, 4, _MEMBER, "throttle:i32@1 error:i16"),  # Heartbeat
    13: Layout(  # LeaveGroup
        4, 5, "", "throttle:i32@1 top:i16 members@3=[ member:str instance:str error:i16 ]"
    ),
    14: Layout(  # SyncGroup
        4, 5, _MEMBER, "throttle:i32@1 error:i16 type:str@5=null name:str@5=null assigned:bytes="
    ),
    22: Layout(  # InitProducerId
        2, 5, "transaction:str", "throttle:i32 error:i16 producer:i64=-1 epoch:i16=-1"
    ),
    23: Layout(  # OffsetForLeaderEpoch
        4, 4, "",
        "throttle:i32@2 topics[ name:str parts[ error:i16 index:i32 epoch:i32@1=-1 end:i64=-1 ] ]",
    ),
    24: Layout(  # AddPartitionsToTxn. Only brokers send later versions.
        3, 3, f"transaction:str {_PRODUCER} topics[ name:str indexes:ints ]",
        f"throttle:i32 topics[ name:str {_FAILED}",
    ),
    25: Layout(3, 4, "", "throttle:i32 error:i16"),  # AddOffsetsToTxn
    26: Layout(3, 5, "", "throttle:i32 error:i16 producer:i64@5=-1 epoch:i16@5=-1"),  # EndTxn
    28: Layout(  # TxnOffsetCommit
        3, 5,
        f"transaction:str group:str {_PRODUCER} generation:i32@3 member:str@3 instance:str@3 "
        "topics[ name:str parts[ index:i32 offset:i64 epoch:i32@2 text:str ] ]",
        f"throttle:i32 topics[ name:str {_FAILED}",
    ),
    # ConsumerGroupHeartbeat
    68: Layout(0, 1, "group:str id:str generation:i32 instance:str", _HEARTBEAT),
    76: Layout(0, 1, "group:str id:str generation:i32", _HEARTBEAT),  # ShareGroupHeartbeat
    78: Layout(0, 2, "group:str id:str share_epoch:i32", _SHARED.format(1)),  # ShareFetch
    79: Layout(0, 2, "group:str id:str share_epoch:i32", _SHARED.format(2)),  # ShareAcknowledge
}  # fmt: skip
