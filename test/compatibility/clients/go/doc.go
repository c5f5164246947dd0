// Package conformance tests a server of the etcd v3 API through etcd's Go client, clientv3. The same tests run
// against MetaStore and the reference etcd. METASTORE_ENDPOINT (host:port) selects the server.
//
// Each test uses its own key prefix and relative revisions, so the store does not have to be empty. Some tests
// compact the store, and one temporarily raises a NOSPACE alarm.
package conformance
