package main

import (
	"encoding/binary"
	"fmt"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
)

// rawCodec sends pre-encoded requests and decodes only the response fields that a receiver needs. The bytes on the wire
// are the same as with generated stubs, but the load generator uses less CPU.
type rawCodec struct{}

// receiver decodes a response. It is passed to grpc-go as the reply argument.
type receiver interface {
	receive(message []byte) error
}

// Name is empty so that the content type remains "application/grpc".
func (rawCodec) Name() string { return "" }

func (rawCodec) Marshal(message any) (mem.BufferSlice, error) {
	bytes, ok := message.([]byte)
	if !ok {
		return nil, fmt.Errorf("expected an encoded request ([]byte), got %T", message)
	}
	return mem.BufferSlice{mem.SliceBuffer(bytes)}, nil
}

func (rawCodec) Unmarshal(data mem.BufferSlice, reply any) error {
	if _, ok := reply.(discard); ok {
		return nil
	}
	buffer := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buffer.Free()
	return reply.(receiver).receive(buffer.ReadOnlyData())
}

// discard is the reply argument for responses that are not decoded.
type discard struct{}

// fields calls visit with the payload of each length-delimited field and the value of each varint field in a message.
func fields(message []byte, visit func(field protowire.Number, payload []byte, value uint64)) error {
	for len(message) > 0 {
		field, kind, length := protowire.ConsumeTag(message)
		if length < 0 {
			return protowire.ParseError(length)
		}
		message = message[length:]
		switch kind {
		case protowire.VarintType:
			var value uint64
			if value, length = protowire.ConsumeVarint(message); length >= 0 {
				visit(field, nil, value)
			}
		case protowire.BytesType:
			var payload []byte
			if payload, length = protowire.ConsumeBytes(message); length >= 0 {
				visit(field, payload, 0)
			}
		default:
			length = protowire.ConsumeFieldValue(field, kind, message)
		}
		if length < 0 {
			return protowire.ParseError(length)
		}
		message = message[length:]
	}
	return nil
}

// occurrences counts how often a field occurs in a response.
type occurrences struct {
	field protowire.Number
	count int
}

func (o *occurrences) receive(message []byte) error {
	o.count = 0
	return fields(message, func(field protowire.Number, _ []byte, _ uint64) {
		if field == o.field {
			o.count++
		}
	})
}

// integer extracts one integer field from a response.
type integer struct {
	field protowire.Number
	value int64
}

func (i *integer) receive(message []byte) error {
	i.value = 0
	return fields(message, func(field protowire.Number, _ []byte, value uint64) {
		if field == i.field {
			i.value = int64(value)
		}
	})
}

// watchResponse extracts the status flags of a WatchResponse and the send timestamp at the start of each event's value.
type watchResponse struct {
	created, canceled bool
	sentUs            []int64
}

func (w *watchResponse) receive(message []byte) error {
	w.created, w.canceled, w.sentUs = false, false, w.sentUs[:0]
	var inner error
	keep := func(err error) {
		if err != nil {
			inner = err
		}
	}
	err := fields(message, func(field protowire.Number, event []byte, value uint64) {
		switch field {
		case 3:
			w.created = value != 0
		case 4:
			w.canceled = value != 0
		case 11:
			keep(fields(event, func(field protowire.Number, record []byte, _ uint64) {
				if field == 2 {
					keep(fields(record, func(field protowire.Number, value []byte, _ uint64) {
						if field == 5 && len(value) >= 8 {
							w.sentUs = append(w.sentUs, int64(binary.BigEndian.Uint64(value)))
						}
					}))
				}
			}))
		}
	})
	if err == nil {
		err = inner
	}
	return err
}
