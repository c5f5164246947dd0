// Command faultfs mounts an in-memory FUSE file system that injects faults and simulates power failures.
//
// Usage: faultfs MOUNT-POINT. Each directory at the top of the mount is an independent disk. The program reads
// one JSON request per line from stdin and writes the response with the same id to stdout. It unmounts the
// file system when stdin closes, so a test that crashes leaves no mount behind. ../fault-fs.ts is the client.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

type request struct {
	ID      int
	Command string
	Disk    string
	Options diskOptions
	// Source is the disk that "create" copies, at the moment and with the losses that PowerFailure describes.
	Source       string
	PowerFailure powerFailure
	Fault        fault
}

// mount is the root directory, whose children are the disks.
type mount struct {
	fs.Inode
	disks map[string]*disk
}

// Fsync succeeds, because a new member syncs all ancestors of its data directory.
func (m *mount) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	return 0
}

var (
	outputLock sync.Mutex
	output     = json.NewEncoder(os.Stdout)
)

func respond(id int, result any) {
	outputLock.Lock()
	defer outputLock.Unlock()
	if err := output.Encode(map[string]any{"id": id, "result": result}); err != nil {
		log.Print(err)
	}
}

func (m *mount) handle(r request) {
	d := m.disks[r.Disk]
	var result any
	switch r.Command {
	case "create":
		d = newDisk(&m.Inode, r.Disk, r.Options)
		m.disks[r.Disk] = d
		if r.Source != "" {
			m.disks[r.Source].copyTo(d, r.PowerFailure)
		}
	case "remove":
		d.heal()
		delete(m.disks, r.Disk)
		d.root.release()
		m.RmChild(r.Disk)
	case "inject":
		// The response is sent when the fault first fires, or when the disk is healed before that.
		d.inject(r.Fault, func(hasFired bool) { respond(r.ID, hasFired) })
		return
	case "heal":
		d.heal()
	case "position":
		result = len(d.sites())
	case "trace":
		result = d.sites()
	default:
		panic(fmt.Sprintf("unknown command %q", r.Command))
	}
	respond(r.ID, result)
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: faultfs MOUNT-POINT")
	}
	// Ctrl-C reaches the whole process group. The test then exits, which closes stdin.
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGPIPE)
	root := &mount{disks: map[string]*disk{}}
	// A disk that is in use changes only through the kernel, so the kernel may cache names and attributes.
	cacheTime := time.Hour
	_, err := fs.Mount(os.Args[1], root, &fs.Options{
		EntryTimeout: &cacheTime,
		AttrTimeout:  &cacheTime,
		MountOptions: fuse.MountOptions{
			Name:              "faultfs",
			DirectMountStrict: true,
			DisableXAttrs:     true,
			MaxWrite:          1 << 20,
		},
	})
	if err != nil {
		log.Fatalf("cannot mount %s: %v", os.Args[1], err)
	}
	defer syscall.Unmount(os.Args[1], syscall.MNT_DETACH)
	respond(0, nil)
	for input := json.NewDecoder(os.Stdin); ; {
		var r request
		if input.Decode(&r) != nil {
			return
		}
		root.handle(r)
	}
}
