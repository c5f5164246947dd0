package main

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

const (
	rangeMethod   = "/etcdserverpb.KV/Range"
	compactMethod = "/etcdserverpb.KV/Compact"
)

// invoke encodes a request and calls a unary method. reply is a receiver or discard{}.
func invoke(ctx context.Context, connection *grpc.ClientConn, method string, request proto.Message, reply any) error {
	encoded, err := proto.Marshal(request)
	if err != nil {
		return err
	}
	return connection.Invoke(ctx, method, encoded, reply)
}

// decoded decodes a whole response into message.
type decoded struct{ message proto.Message }

func (d decoded) receive(message []byte) error { return proto.Unmarshal(message, d.message) }

// record holds the fields of a KeyValue that the load generator checks.
type record struct {
	modRevision int64
	valueBytes  int
}

// recordOf decodes a KeyValue without copying its value. The key refers to the message's bytes.
func recordOf(message []byte) (r record, key []byte, err error) {
	err = fields(message, func(field protowire.Number, payload []byte, value uint64) {
		switch field {
		case 1:
			key = payload
		case 3:
			r.modRevision = int64(value)
		case 5:
			r.valueBytes = len(payload)
		}
	})
	return r, key, err
}

// page decodes a RangeResponse.
type page struct {
	revision int64
	records  []record
	lastKey  []byte
	more     bool
	count    int
}

func (p *page) receive(message []byte) error {
	var inner error
	err := fields(message, func(field protowire.Number, payload []byte, value uint64) {
		switch field {
		case 1:
			revision := integer{field: 3}
			inner = errors.Join(inner, revision.receive(payload))
			p.revision = revision.value
		case 2:
			r, key, err := recordOf(payload)
			inner = errors.Join(inner, err)
			p.records, p.lastKey = append(p.records, r), append(p.lastKey[:0], key...)
		case 3:
			p.more = value != 0
		case 4:
			p.count = int(value)
		}
	})
	return errors.Join(err, inner)
}

// eventVisitor is called for each event of a WatchResponse. A response that cancels the watch is an error.
type eventVisitor func(current, previous record)

func (visit eventVisitor) receive(message []byte) error {
	var inner error
	err := fields(message, func(field protowire.Number, event []byte, value uint64) {
		if field == 4 && value != 0 {
			inner = errors.New("the server cancelled a watch")
		}
		if field != 11 {
			return
		}
		var current, previous record
		var currentErr, previousErr error
		err := fields(event, func(field protowire.Number, payload []byte, _ uint64) {
			switch field {
			case 2:
				current, _, currentErr = recordOf(payload)
			case 3:
				previous, _, previousErr = recordOf(payload)
			}
		})
		inner = errors.Join(inner, err, currentErr, previousErr)
		visit(current, previous)
	})
	return errors.Join(err, inner)
}
