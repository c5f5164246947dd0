// The files and directories of a disk, and the FUSE operations on them.

package main

import (
	"bytes"
	"context"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

const blockBytes = 4096

// node is a file, a directory or a socket. The embedded Inode holds a directory's current entries.
type node struct {
	fs.Inode
	disk   *disk
	parent *node
	name   string
	mode   uint32
	data   []byte
	// history is empty unless the disk keeps it.
	history []*change
	// lastChange names the latest change of a directory. It distinguishes the callers that sync the directory.
	lastChange string
}

// handle is an open file.
type handle struct{ isSynchronous bool }

// pathOf returns the path within the disk of the entry with that name, or of the node if the name is empty.
func (n *node) pathOf(name string) string {
	if n.parent == nil {
		return path.Join(".", name)
	}
	return n.parent.pathOf(path.Join(n.name, name))
}

func (n *node) child(name string) *node {
	if inode := n.GetChild(name); inode != nil {
		return inode.Operations().(*node)
	}
	return nil
}

func (n *node) newChild(name string, mode uint32) *node {
	child := &node{disk: n.disk, parent: n, name: name, mode: mode}
	n.NewPersistentInode(context.Background(), child, fs.StableAttr{Mode: mode & syscall.S_IFMT})
	return child
}

// release frees the memory of a tree. The kernel may keep referring to its inodes for a long time.
func (n *node) release() {
	for name := range n.Children() {
		n.child(name).release()
	}
	n.disk.lock.Lock()
	n.data, n.history = nil, nil
	n.disk.lock.Unlock()
	n.RmAllChildren()
}

func (n *node) describe(out *fuse.Attr) {
	out.Mode, out.Nlink, out.Size = n.mode, 1, uint64(len(n.data))
}

func (n *node) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	n.disk.lock.Lock()
	defer n.disk.lock.Unlock()
	n.describe(&out.Attr)
	return 0
}

func (n *node) Setattr(ctx context.Context, f fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut) syscall.Errno {
	if size, isSet := in.GetSize(); isSet {
		truncate := func() { n.apply(&change{kind: resize, offset: int(size)}) }
		if errno := n.disk.perform("truncate", n, "", truncate); errno != 0 {
			return errno
		}
	}
	if mode, isSet := in.GetMode(); isSet {
		n.disk.lock.Lock()
		n.mode = n.mode&syscall.S_IFMT | mode
		n.disk.lock.Unlock()
	}
	return n.Getattr(ctx, f, out)
}

// Statfs reports 64 GiB of free space.
func (n *node) Statfs(_ context.Context, out *fuse.StatfsOut) syscall.Errno {
	const blocks = 64 << 30 / blockBytes
	*out = fuse.StatfsOut{Blocks: blocks, Bfree: blocks, Bavail: blocks, Bsize: blockBytes, Frsize: blockBytes, NameLen: 255}
	return 0
}

// Open bypasses the page cache, so that every read and write of a process reaches the disk.
func (n *node) Open(_ context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return &handle{isSynchronous: flags&syscall.O_DSYNC != 0}, fuse.FOPEN_DIRECT_IO, 0
}

func (n *node) Read(_ context.Context, _ fs.FileHandle, buffer []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	count := 0
	errno := n.disk.perform("read", n, "", func() { count = copy(buffer, n.data[min(int(offset), len(n.data)):]) })
	return fuse.ReadResultData(buffer[:count]), errno
}

func (n *node) Write(_ context.Context, f fs.FileHandle, data []byte, offset int64) (uint32, syscall.Errno) {
	c := &change{kind: write, offset: int(offset), data: data}
	if n.disk.KeepsHistory {
		c.data = bytes.Clone(data)
	}
	errno := n.disk.perform("write", n, "", func() { n.apply(c) })
	if errno == 0 && f.(*handle).isSynchronous {
		errno = n.disk.sync(n, c)
	}
	return uint32(len(data)), errno
}

func (n *node) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	return n.disk.sync(n, nil)
}

func (n *node) Readdir(context.Context) (fs.DirStream, syscall.Errno) {
	var entries []fuse.DirEntry
	errno := n.disk.perform("list", n, "", func() {
		for name, child := range n.Children() {
			entries = append(entries, fuse.DirEntry{Name: name, Mode: child.Mode(), Ino: child.StableAttr().Ino})
		}
	})
	slices.SortFunc(entries, func(a, b fuse.DirEntry) int { return strings.Compare(a.Name, b.Name) })
	return fs.NewListDirStream(entries), errno
}

func (n *node) Mknod(_ context.Context, name string, mode, _ uint32, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	var inode *fs.Inode
	errno := n.disk.perform("create", n, name, func() {
		child := n.newChild(name, mode)
		n.apply(&change{kind: relink, added: name, child: child})
		child.describe(&out.Attr)
		inode = &child.Inode
	})
	return inode, errno
}

func (n *node) Mkdir(ctx context.Context, name string, mode uint32, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	return n.Mknod(ctx, name, mode|syscall.S_IFDIR, 0, out)
}

func (n *node) Create(ctx context.Context, name string, flags, mode uint32, out *fuse.EntryOut) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	inode, errno := n.Mknod(ctx, name, mode|syscall.S_IFREG, 0, out)
	file, openFlags, _ := n.Open(ctx, flags)
	return inode, file, openFlags, errno
}

func (n *node) Unlink(_ context.Context, name string) syscall.Errno {
	child := n.child(name)
	if child == nil {
		return syscall.ENOENT
	}
	if len(child.Children()) > 0 {
		return syscall.ENOTEMPTY
	}
	errno := n.disk.perform("remove", n, name, func() { n.apply(&change{kind: relink, removed: name, child: child}) })
	if errno == 0 {
		child.ForgetPersistent()
	}
	return errno
}

func (n *node) Rmdir(ctx context.Context, name string) syscall.Errno {
	return n.Unlink(ctx, name)
}

// Rename is atomic within a directory. Between directories it is two changes, which become durable separately.
func (n *node) Rename(_ context.Context, name string, parent fs.InodeEmbedder, newName string, _ uint32) syscall.Errno {
	target, child := parent.(*node), n.child(name)
	if replaced := target.child(newName); replaced != nil && len(replaced.Children()) > 0 {
		return syscall.ENOTEMPTY
	}
	return n.disk.perform("rename", n, name, func() {
		if target == n {
			n.apply(&change{kind: relink, removed: name, added: newName, child: child})
		} else {
			n.apply(&change{kind: relink, removed: name, child: child})
			target.apply(&change{kind: relink, added: newName, child: child})
		}
		child.parent, child.name = target, newName
	})
}
