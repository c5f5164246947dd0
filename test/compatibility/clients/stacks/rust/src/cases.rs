use crate::pb::{self, request_op, response_op};
use crate::{
    BIG_VALUES, Clients, MEBIBYTE, Outcome, Target, Watch, all, check_big, ensure, expect_status, filled,
    prefix_end, proto::mvccpb::KeyValue,
};
use sha2::{Digest, Sha256};
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::{sync::mpsc, time::sleep, time::timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::metadata::{AsciiMetadataKey, MetadataValue};
use tonic::{Code, Request, Status};
use tonic_prost::ProstCodec;

pub const NAMES: [&str; 19] = [
    "unary",
    "errors",
    "metadata",
    "value-1mib",
    "request-too-large",
    "response-24mib",
    "response-over-client-limit",
    "snapshot",
    "range-stream",
    "watch",
    "watch-100-streams",
    "lease-keep-alive",
    "small-window",
    "slow-watch",
    "cancel-unary",
    "cancel-streams",
    "deadline",
    "calls-1000",
    "same-connection",
];

pub async fn run(name: &str, target: &mut Target) -> Outcome {
    match name {
        "unary" => unary(target).await,
        "errors" => errors(target).await,
        "metadata" => metadata(target).await,
        "value-1mib" => value_1mib(target).await,
        "request-too-large" => request_too_large(target).await,
        "response-24mib" => response_24mib(target).await,
        "response-over-client-limit" => response_over_client_limit(target).await,
        "snapshot" => snapshot(target).await,
        "range-stream" => range_stream(target).await,
        "watch" => watch(target).await,
        "watch-100-streams" => watch_100_streams(target).await,
        "lease-keep-alive" => lease_keep_alive(target).await,
        "small-window" => small_window(target).await,
        "slow-watch" => slow_watch(target).await,
        "cancel-unary" => cancel_unary(target).await,
        "cancel-streams" => cancel_streams(target).await,
        "deadline" => deadline(target).await,
        "calls-1000" => calls_1000(target).await,
        "same-connection" => same_connection(target).await,
        _ => Err("there is no such case".into()),
    }
}

const LIMIT: Duration = Duration::from_secs(90);

async fn unary(target: &mut Target) -> Outcome {
    let mut kv = target.shared.kv.clone();
    let put = |value: &str| pb::PutRequest {
        prev_kv: true,
        ..target.put_request("unary/a", value.into())
    };
    let first = kv.put(put("1")).await?.into_inner();
    let second = kv.put(put("2")).await?.into_inner();
    let ports = target.connected_ports()?;
    let revision = |response: &pb::PutResponse| response.header.as_ref().map_or(0, |header| header.revision);
    let previous = second.prev_kv.as_ref().map(|kv| kv.value.as_slice());
    ensure(
        first.prev_kv.is_none() && previous == Some(b"1") && revision(&second) == revision(&first) + 1,
        || format!("puts returned {first:?}, {second:?}"),
    )?;
    for name in ["b", "c"] {
        target.put(&format!("unary/{name}"), name.into()).await?;
    }
    let prefix = target.key("unary/");
    let request = pb::RangeRequest {
        range_end: prefix_end(&prefix),
        key: prefix,
        limit: 2,
        ..Default::default()
    };
    let found = kv.range(request).await?.into_inner();
    ensure(
        found.count == 3
            && found.more
            && found.kvs.len() == 2
            && found.kvs[0].value == b"2"
            && found.kvs[0].version == 2,
        || format!("range returned {found:?}"),
    )?;
    let op = |request| pb::RequestOp {
        request: Some(request),
    };
    let key = target.key("unary/a");
    let read = pb::RangeRequest {
        key: key.clone(),
        ..Default::default()
    };
    let delete = pb::DeleteRangeRequest {
        key: key.clone(),
        ..Default::default()
    };
    let txn = pb::TxnRequest {
        compare: vec![pb::Compare {
            target: pb::compare::CompareTarget::Version as i32,
            key: key.clone(),
            target_union: Some(pb::compare::TargetUnion::Version(2)),
            ..Default::default()
        }],
        success: vec![
            op(request_op::Request::RequestPut(
                target.put_request("unary/a", "3".into()),
            )),
            op(request_op::Request::RequestRange(read)),
        ],
        failure: vec![op(request_op::Request::RequestDeleteRange(delete))],
    };
    let then = kv.txn(txn.clone()).await?.into_inner();
    let is_right = match then.responses.as_slice() {
        [
            _,
            pb::ResponseOp {
                response: Some(response_op::Response::ResponseRange(range)),
            },
        ] => range.kvs.len() == 1 && range.kvs[0].value == b"3",
        _ => false,
    };
    ensure(then.succeeded && is_right, || format!("txn returned {then:?}"))?;
    let otherwise = kv.txn(txn).await?.into_inner();
    let is_right = match otherwise.responses.as_slice() {
        [
            pb::ResponseOp {
                response: Some(response_op::Response::ResponseDeleteRange(range)),
            },
        ] => range.deleted == 1,
        _ => false,
    };
    ensure(!otherwise.succeeded && is_right, || {
        format!("second txn returned {otherwise:?}")
    })?;
    target.ports = ports;
    Ok(())
}

async fn errors(target: &Target) -> Outcome {
    let mut kv = target.shared.kv.clone();
    let no_lease = pb::PutRequest {
        lease: 987_654_321,
        ..target.put_request("errors", Vec::new())
    };
    let future = pb::RangeRequest {
        key: target.key("errors"),
        revision: 1 << 40,
        ..Default::default()
    };
    expect_status(
        kv.put(no_lease).await,
        Code::NotFound,
        "etcdserver: requested lease not found",
    )?;
    let no_key = kv.range(pb::RangeRequest::default()).await;
    expect_status(no_key, Code::InvalidArgument, "etcdserver: key is not provided")?;
    let text = "etcdserver: mvcc: required revision is a future revision";
    expect_status(kv.range(future).await, Code::OutOfRange, text)?;
    let mut any = tonic::client::Grpc::new(target.shared.channel.clone());
    any.ready().await?;
    let codec: ProstCodec<pb::RangeRequest, pb::RangeResponse> = ProstCodec::default();
    let path = PathAndQuery::from_static("/etcdserverpb.KV/Nope");
    let nope = any
        .unary(Request::new(pb::RangeRequest::default()), path, codec)
        .await;
    expect_status(
        nope,
        Code::Unimplemented,
        "unknown method Nope for service etcdserverpb.KV",
    )
}

async fn metadata(target: &Target) -> Outcome {
    target.put("metadata", b"there".to_vec()).await?;
    let request = || {
        Request::new(pb::RangeRequest {
            key: target.key("metadata"),
            ..Default::default()
        })
    };
    let read = async |request: Request<pb::RangeRequest>| -> Outcome {
        let found = target.shared.kv.clone().range(request).await?.into_inner();
        ensure(found.kvs.len() == 1 && found.kvs[0].value == b"there", || {
            format!("unexpected response: {found:?}")
        })
    };
    for i in 0..200 {
        let mut request = request();
        let pairs = request.metadata_mut();
        pairs.insert(
            AsciiMetadataKey::from_bytes(format!("x-name-{i}").as_bytes())?,
            format!("value {}", i * i).parse()?,
        );
        pairs.append("x-changing", i.to_string().parse()?);
        pairs.append("x-changing", "again".parse()?);
        pairs.insert_bin("x-bytes-bin", MetadataValue::from_bytes(&filled(i, i)));
        read(request).await?;
    }
    // This header is too large for one frame, so it needs HEADERS and CONTINUATION.
    let mut long = request();
    long.metadata_mut()
        .insert("x-long", "long".repeat(5_000).parse()?);
    read(long).await?;
    read(request()).await
}

async fn value_1mib(target: &Target) -> Outcome {
    let value = filled(MEBIBYTE, 1);
    target.put("value", value.clone()).await?;
    let found = target.get("value").await?;
    ensure(found.kvs.len() == 1 && found.kvs[0].value == value, || {
        "the value differs from what was written".into()
    })
}

async fn request_too_large(target: &Target) -> Outcome {
    let above = target.put("too-large", vec![0; 1_600_000]).await;
    expect_status(above, Code::InvalidArgument, "etcdserver: request is too large")?;
    let far_above = target.put("too-large", vec![0; 8 * MEBIBYTE]).await;
    expect_status(far_above, Code::ResourceExhausted, "larger than max")?;
    target.put("too-large", b"small".to_vec()).await?;
    Ok(())
}

async fn response_24mib(target: &Target) -> Outcome {
    for i in 0..BIG_VALUES {
        target.put(&format!("big/{i:02}"), filled(MEBIBYTE, i)).await?;
    }
    target.read_big(BIG_VALUES, &target.shared).await
}

async fn response_over_client_limit(target: &Target) -> Outcome {
    let limited = target.dial(|endpoint| endpoint, 4 * MEBIBYTE).await?;
    for _ in 0..3 {
        // tonic reports OUT_OF_RANGE here. The other libraries report RESOURCE_EXHAUSTED.
        let rejected = limited.kv.clone().range(target.big_request(BIG_VALUES)).await;
        expect_status(rejected, Code::OutOfRange, "message length too large")?;
        target.read_big(2, &limited).await?;
    }
    Ok(())
}

async fn snapshot(target: &Target) -> Outcome {
    let mut stream = target
        .shared
        .maintenance
        .clone()
        .snapshot(pb::SnapshotRequest {})
        .await?
        .into_inner();
    let mut whole = Vec::new();
    let mut remaining = 1;
    while let Some(part) = stream.message().await? {
        whole.extend_from_slice(&part.blob);
        remaining = part.remaining_bytes;
    }
    ensure(whole.len() > BIG_VALUES * MEBIBYTE && remaining == 0, || {
        format!("{} bytes, {remaining} remaining", whole.len())
    })?;
    let (content, digest) = whole.split_at(whole.len() - 32);
    ensure(Sha256::digest(content).as_slice() == digest, || {
        "the snapshot's trailing SHA-256 digest does not match its content".into()
    })
}

async fn range_stream(target: &Target) -> Outcome {
    let mut stream = target
        .shared
        .kv
        .clone()
        .range_stream(target.big_request(0))
        .await?
        .into_inner();
    let mut kvs = Vec::new();
    let mut chunks = 0;
    while let Some(part) = stream.message().await? {
        kvs.extend(part.range_response.unwrap_or_default().kvs);
        chunks += 1;
    }
    ensure(chunks > 1, || format!("{chunks} chunks"))?;
    check_big(&kvs, BIG_VALUES)
}

/// Reads `count` events and checks that their keys are distinct and their revisions increase.
async fn read_events(
    watch: &mut Watch,
    count: usize,
    mut verify: impl FnMut(usize, &KeyValue) -> bool,
) -> Outcome {
    let mut seen = HashSet::new();
    let mut last = 0;
    while seen.len() < count {
        let response = watch
            .responses
            .message()
            .await?
            .ok_or_else(|| format!("the stream ended after {}", seen.len()))?;
        for event in response.events {
            let kv = event.kv.unwrap_or_default();
            let is_next = !seen.contains(&kv.key) && kv.mod_revision > last;
            ensure(is_next && verify(seen.len(), &kv), || {
                let key = String::from_utf8_lossy(&kv.key);
                format!(
                    "event {}: {key}, revision {} after {last}, or its value changed",
                    seen.len(),
                    kv.mod_revision
                )
            })?;
            last = kv.mod_revision;
            seen.insert(kv.key);
        }
    }
    Ok(())
}

async fn watch(target: &Target) -> Outcome {
    let mut watch = target.shared.start_watch(target.key("watch/"), LIMIT).await?;
    let puts = all(20, |worker| {
        let target = target.clone();
        async move {
            for i in 0..100 {
                let name = format!("watch/{worker}-{i}");
                target.put(&name, target.key(&name)).await?;
            }
            Ok(())
        }
    });
    let (put, read) = tokio::join!(puts, read_events(&mut watch, 2_000, |_, kv| kv.key == kv.value));
    put.and(read)?;
    let cancel = pb::WatchCancelRequest { watch_id: watch.id };
    let request_union = Some(pb::watch_request::RequestUnion::CancelRequest(cancel));
    watch.requests.send(pb::WatchRequest { request_union }).await?;
    let canceled = watch.responses.message().await?.unwrap_or_default();
    ensure(canceled.canceled && canceled.watch_id == watch.id, || {
        format!("cancel returned {canceled:?}")
    })
}

async fn watch_100_streams(target: &Target) -> Outcome {
    let mut watches = Vec::new();
    for _ in 0..100 {
        watches.push(target.shared.start_watch(target.key("together/"), LIMIT).await?);
    }
    target.put("together/x", b"seen".to_vec()).await?;
    for watch in &mut watches {
        read_events(watch, 1, |_, kv| kv.value == b"seen").await?;
    }
    Ok(())
}

async fn lease_keep_alive(target: &Target) -> Outcome {
    let request = pb::LeaseGrantRequest { ttl: 60, id: 0 };
    let id = target
        .shared
        .lease
        .clone()
        .lease_grant(request)
        .await?
        .into_inner()
        .id;
    let (requests, rest) = mpsc::channel(16);
    let mut lease = target.shared.lease.clone();
    // Queue a request first, because the server sends the response headers only with its first message.
    requests.send(pb::LeaseKeepAliveRequest { id }).await?;
    let mut responses = lease
        .lease_keep_alive(ReceiverStream::new(rest))
        .await?
        .into_inner();
    for asked in 1..=11 {
        let (wanted, ttl) = if asked == 11 { (987_654_321, 0) } else { (id, 60) };
        if asked > 1 {
            requests.send(pb::LeaseKeepAliveRequest { id: wanted }).await?;
        }
        let response = responses.message().await?.unwrap_or_default();
        ensure(response.id == wanted && response.ttl == ttl, || {
            format!("unexpected response: {response:?}")
        })?;
    }
    drop(requests);
    let end = responses.message().await?;
    ensure(end.is_none(), || {
        format!("received an extra response after closing the stream: {end:?}")
    })
}

async fn small_put(target: &Target, clients: &Clients) -> Result<(), Status> {
    clients
        .kv
        .clone()
        .put(target.put_request("concurrent", Vec::new()))
        .await
        .map(|_| ())
}

async fn small_window(target: &Target) -> Outcome {
    let narrow = target.narrow().await?;
    let running = Arc::new(AtomicUsize::new(16));
    let reads = all(16, |_| {
        let (target, narrow, running) = (target.clone(), narrow.clone(), running.clone());
        async move {
            let result = target.read_big(8, &narrow).await;
            running.fetch_sub(1, Ordering::Relaxed);
            result
        }
    });
    let puts = async {
        let mut completed = 0;
        while running.load(Ordering::Relaxed) > 0 {
            small_put(target, &narrow).await?;
            completed += 1;
        }
        Ok::<usize, Status>(completed)
    };
    let (read, completed) = tokio::join!(reads, puts);
    read?;
    let completed = completed?;
    ensure(completed >= 2, || {
        format!("only {completed} small calls completed during the large calls")
    })
}

async fn slow_watch(target: &Target) -> Outcome {
    let narrow = target.narrow().await?;
    let mut watch = narrow.start_watch(target.key("slow/"), LIMIT).await?;
    for i in 0..256 {
        target.put(&format!("slow/{i:03}"), filled(65_536, i)).await?;
    }
    // The connection must still serve other calls while its watch is not being read.
    small_put(target, &narrow).await?;
    read_events(&mut watch, 256, |i, kv| {
        kv.key == target.key(&format!("slow/{i:03}")) && kv.value == filled(65_536, i)
    })
    .await
}

/// tonic cancels a call when its future is dropped, so there is no status to check.
async fn cancel_unary(target: &Target) -> Outcome {
    let mut canceled = 0;
    for round in 0..40 {
        let mut kv = target.shared.kv.clone();
        let call = kv.range(target.big_request(BIG_VALUES));
        match timeout(Duration::from_micros(round * 500), call).await {
            Err(_) => canceled += 1,
            Ok(response) => drop(response?),
        }
    }
    ensure(canceled >= 20, || {
        format!("only {canceled} of 40 calls were canceled before they completed")
    })?;
    target.still_serves().await
}

async fn cancel_streams(target: &Target) -> Outcome {
    for _ in 0..40 {
        let mut parts = target
            .shared
            .maintenance
            .clone()
            .snapshot(pb::SnapshotRequest {})
            .await?
            .into_inner();
        ensure(parts.message().await?.is_some(), || {
            "the snapshot was empty".into()
        })?;
        let watch = target.shared.start_watch(target.key("canceled/"), LIMIT).await?;
        drop(parts);
        drop(watch);
    }
    target.still_serves().await
}

async fn deadline(target: &Target) -> Outcome {
    // tonic does not enforce the deadline of an established stream, so the server must do it.
    let started = Instant::now();
    let mut watch = target
        .shared
        .start_watch(target.key("deadline/"), Duration::from_secs(2))
        .await?;
    let end = watch.responses.message().await;
    let took = started.elapsed();
    ensure(
        took > Duration::from_millis(1_900) && took < Duration::from_secs(10),
        || format!("a watch with a deadline of 2 s ended after {took:?}"),
    )?;
    expect_status(end, Code::DeadlineExceeded, "")?;
    for round in 0..20 {
        let mut request = Request::new(target.big_request(BIG_VALUES));
        request.set_timeout(Duration::from_millis(1 + round / 2));
        // Either timer may fire first: tonic's (CANCELLED, "Timeout expired") or the server's (DEADLINE_EXCEEDED).
        // tonic's timer stops at the response headers, and a server finishes a response that it has begun, as etcd does.
        // The call can therefore succeed after its deadline, but only with the whole response.
        match target.shared.kv.clone().range(request).await {
            Ok(found) => check_big(&found.into_inner().kvs, BIG_VALUES)?,
            Err(status) if status.code() == Code::Cancelled => {
                expect_status(Err::<(), _>(status), Code::Cancelled, "Timeout expired")?
            }
            ended => expect_status(ended, Code::DeadlineExceeded, "")?,
        }
    }
    target.still_serves().await
}

async fn calls_1000(target: &Target) -> Outcome {
    all(1_000, |i| {
        let target = target.clone();
        async move {
            target.put(&format!("load/{i}"), filled(100, i)).await?;
            Ok(())
        }
    })
    .await?;
    all(1_000, |i| {
        let target = target.clone();
        async move {
            let found = target.get(&format!("load/{i}")).await?;
            let is_right = found.kvs.len() == 1 && found.kvs[0].value == filled(100, i);
            ensure(is_right, || format!("key {i} returned {found:?}"))
        }
    })
    .await
}

async fn same_connection(target: &Target) -> Outcome {
    let mut now = Vec::new();
    // Connections opened by other cases may take a moment to close.
    for _ in 0..50 {
        now = target.connected_ports()?;
        if target.ports.len() == 1 && now == target.ports {
            return Ok(());
        }
        sleep(Duration::from_millis(100)).await;
    }
    Err(format!(
        "the connection changed: local ports were {:?} and are now {now:?}",
        target.ports
    )
    .into())
}
