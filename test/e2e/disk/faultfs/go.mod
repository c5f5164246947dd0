module metastore.dev/faultfs

go 1.27.0

require github.com/hanwen/go-fuse/v2 v2.12.1

require golang.org/x/sys v0.51.0 // indirect
