// A disk traces its operations and injects faults into them.

package main

import (
	"context"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
)

type diskOptions struct {
	// KeepsHistory keeps every change in memory, which a power failure needs.
	KeepsHistory bool
	// IgnoresSyncs makes syncs succeed without making anything durable.
	IgnoresSyncs bool
	SyncDelayMs  int
}

// fault describes which operations fail, and how.
type fault struct {
	Site string
	// Kind is "EIO", which fails one operation, or "ENOSPC" or "hang", which last until the disk is healed.
	Kind string
	// Skip is the number of operations at the site that succeed first.
	Skip int
	// From is a prefix of a site. The operations before the first one at such a site are ignored.
	From string

	hasFired bool
	report   func(hasFired bool)
	healed   chan struct{}
}

type disk struct {
	diskOptions
	root *node
	// lock guards the fields below and all nodes of the disk.
	lock sync.Mutex
	// trace holds the site of each completed operation. An index into it is called a position.
	trace []string
	fault *fault
}

func newDisk(mount *fs.Inode, name string, options diskOptions) *disk {
	d := &disk{diskOptions: options, trace: []string{}}
	d.root = &node{disk: d, mode: syscall.S_IFDIR | 0o700}
	inode := mount.NewPersistentInode(context.Background(), d.root, fs.StableAttr{Mode: syscall.S_IFDIR})
	mount.AddChild(name, inode, false)
	return d
}

func (d *disk) sites() []string {
	d.lock.Lock()
	defer d.lock.Unlock()
	return d.trace
}

func (d *disk) inject(f fault, report func(hasFired bool)) {
	d.heal()
	d.lock.Lock()
	defer d.lock.Unlock()
	f.report, f.healed = report, make(chan struct{})
	d.fault = &f
}

func (d *disk) heal() {
	d.lock.Lock()
	defer d.lock.Unlock()
	if d.fault == nil {
		return
	}
	if !d.fault.hasFired {
		d.fault.report(false)
	}
	close(d.fault.healed)
	d.fault = nil
}

// firesAt counts an operation and returns whether the fault applies to it.
func (f *fault) firesAt(site string) bool {
	if strings.HasPrefix(site, f.From) {
		f.From = ""
	}
	if f.From != "" || site != f.Site || (f.hasFired && f.Kind == "EIO") {
		return false
	}
	if f.Skip > 0 {
		f.Skip--
		return false
	}
	if !f.hasFired {
		f.hasFired = true
		f.report(true)
	}
	return true
}

// perform runs an operation on a node, or on the entry with that name in it, unless a fault makes it fail.
func (d *disk) perform(operation string, n *node, name string, apply func()) syscall.Errno {
	d.lock.Lock()
	defer d.lock.Unlock()
	site := operation + " " + generalize(n.pathOf(name))
	if operation == "sync" && n.lastChange != "" {
		site += " after " + n.lastChange
	}
	if f := d.fault; f != nil && f.firesAt(site) {
		switch f.Kind {
		case "EIO":
			return syscall.EIO
		case "ENOSPC":
			return syscall.ENOSPC
		}
		d.lock.Unlock()
		<-f.healed
		d.lock.Lock()
	}
	apply()
	if name != "" {
		n.lastChange = operation + " " + generalize(name)
	}
	d.trace = append(d.trace, site)
	return 0
}

// sync makes the node's pending changes durable. If only is not nil, the other changes stay pending.
func (d *disk) sync(n *node, only *change) syscall.Errno {
	time.Sleep(time.Duration(d.SyncDelayMs) * time.Millisecond)
	settle := func(isDurable bool) {
		for _, c := range n.history {
			if c.isPending && (only == nil || c == only) {
				c.isPending = false
				if isDurable {
					c.durableFrom = len(d.trace) + 1
				}
			}
		}
	}
	errno := d.perform("sync", n, "", func() {
		settle(!d.IgnoresSyncs)
		if !d.IgnoresSyncs && strings.HasPrefix(n.name, "MANIFEST-") {
			d.syncName(n)
		}
	})
	if errno != 0 && !n.IsDir() {
		// Linux marks the pages as clean after a failed sync. They stay readable, but no later sync writes them.
		d.lock.Lock()
		defer d.lock.Unlock()
		settle(false)
	}
	return errno
}

// syncName makes a file's entry in its directory durable, as a sync of a new file does on ext4, XFS and Btrfs.
// RocksDB depends on that, because it names a new MANIFEST in CURRENT before it syncs the directory.
// src/server/storage/DESIGN.md says how to check that on a real file system.
func (d *disk) syncName(n *node) {
	for _, c := range n.parent.history {
		if c.isPending && c.child == n && c.added == n.name {
			c.isPending, c.durableFrom = false, len(d.trace)+1
		}
	}
}

var (
	number  = regexp.MustCompile(`\b([0-9a-f]*[0-9][0-9a-f]*|[a-f]{6,})\b`)
	numbers = regexp.MustCompile(`N(-N)+`)
)

// generalize replaces the sequence numbers and random parts of a path with N.
func generalize(path string) string {
	return numbers.ReplaceAllString(number.ReplaceAllString(path, "N"), "N")
}
