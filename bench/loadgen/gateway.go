package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"

	"google.golang.org/grpc"
)

// gateway creates callers that post to the JSON gateway over persistent HTTP/1.1 connections. The body has a key followed
// by moreFields. The response must have status 200 and contain want.
func gateway(s settings, path, moreFields, want string) (makeCaller, error) {
	if s.gateway == "" {
		return nil, errors.New("the gateway workloads need --gateway, which is set only for a single member without TLS")
	}
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: s.clients, DisableCompression: true}}
	wanted := []byte(want)
	return func(ctx context.Context, _ *grpc.ClientConn, worker int) (caller, error) {
		var received bytes.Buffer
		return func(serial int) error {
			key := base64.StdEncoding.EncodeToString(keyOf(scatter(worker, serial, s.keys)))
			body := fmt.Appendf(nil, `{"key":"%s"%s}`, key, moreFields)
			request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.gateway+path, bytes.NewReader(body))
			if err != nil {
				return err
			}
			request.Header.Set("Content-Type", "application/json")
			response, err := client.Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			received.Reset()
			if _, err := received.ReadFrom(response.Body); err != nil {
				return err
			}
			if response.StatusCode != http.StatusOK || !bytes.Contains(received.Bytes(), wanted) {
				return fmt.Errorf("unexpected response to %s: status %d, %s", path, response.StatusCode, &received)
			}
			return nil
		}, nil
	}, nil
}
