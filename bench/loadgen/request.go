package main

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
)

const (
	keyPrefix = "bench/"
	// prefixEnd is the exclusive end of the range of keys that start with keyPrefix.
	prefixEnd    = "bench0"
	keyDigitsMax = 18
)

// keyDigits is the number of digits in a key. It is set once, by --key-digits.
var keyDigits = 8

// keyOf returns the key for an index. All keys have the same length, so they can be swapped inside an encoded request.
func keyOf(index int) []byte { return fmt.Appendf(nil, "%s%0*d", keyPrefix, keyDigits, index) }

// placeholder returns the stand-in for a request's n-th key, which is used to locate that key in the encoded bytes.
func placeholder(n int) []byte { return keyOf(99999990 + n) }

// request is an encoded message whose keys can be replaced. Each client has its own copy and at most one call in
// flight, so the bytes change only after the previous call has completed.
type request struct {
	bytes []byte
	// offsets[n] are the offsets of the digits of the n-th key.
	offsets [][]int
}

// requestOf encodes a message with placeholders for `keys` different keys.
func requestOf(message proto.Message, keys int) (request, error) {
	encoded, err := proto.Marshal(message)
	if err != nil {
		return request{}, err
	}
	r := request{bytes: encoded, offsets: make([][]int, keys)}
	for n := range keys {
		pattern := placeholder(n)
		for from := 0; ; {
			at := bytes.Index(encoded[from:], pattern)
			if at < 0 {
				break
			}
			r.offsets[n] = append(r.offsets[n], from+at+len(pattern)-keyDigits)
			from += at + len(pattern)
		}
		if len(r.offsets[n]) == 0 {
			return request{}, fmt.Errorf("key %d is not in the request", n)
		}
	}
	return r, nil
}

func (r request) clone() request { return request{bytes: slices.Clone(r.bytes), offsets: r.offsets} }

// setKey makes keyOf(index) the n-th key.
func (r request) setKey(n, index int) {
	var buffer [keyDigitsMax]byte
	digits := buffer[:keyDigits]
	for i := keyDigits - 1; i >= 0; i-- {
		digits[i] = byte('0' + index%10)
		index /= 10
	}
	for _, offset := range r.offsets[n] {
		copy(r.bytes[offset:], digits)
	}
}
