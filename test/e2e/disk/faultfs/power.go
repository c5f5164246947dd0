// Replays the history of a disk to build the state that a power failure could leave.
//
// The rules are the weakest that POSIX allows. A sync of a file covers its data but not its name, and a sync of a
// directory covers only its entries. Any part of the other changes may survive, and only a sector is atomic.
// The one exception is the name of RocksDB's MANIFEST (see syncName).

package main

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
	"syscall"
)

const sectorBytes = 512

type changeKind int

const (
	write changeKind = iota
	// resize sets the size of a file to the change's offset.
	resize
	// relink removes an entry of a directory, adds one, or does both atomically.
	relink
)

type change struct {
	kind           changeKind
	offset         int
	data           []byte
	removed, added string
	child          *node
	// visibleFrom is the first position at which the change has happened.
	visibleFrom int
	// durableFrom is the first position at which a power failure cannot undo the change.
	durableFrom int
	// isPending is true until a sync has covered the change, with or without success.
	isPending bool
}

type powerFailure struct {
	// Position is the number of operations that completed before the power failed.
	Position int
	// Survivors selects among the changes that were not durable: "none", "names", "random" or "all".
	Survivors string
	Seed      uint64
}

const never = int(^uint(0) >> 1)

// apply changes a node, as part of the operation that is about to be traced.
func (n *node) apply(c *change) {
	n.data = c.applyTo(n.data)
	if n.disk.KeepsHistory {
		c.visibleFrom, c.durableFrom, c.isPending = len(n.disk.trace)+1, never, true
		n.history = append(n.history, c)
	}
}

func (c *change) applyTo(data []byte) []byte {
	end := c.offset + len(c.data)
	if end > len(data) {
		data = append(data, make([]byte, end-len(data))...)
	}
	if c.kind == resize {
		return data[:end]
	}
	copy(data[c.offset:], c.data)
	return data
}

// copyTo fills an empty disk with the state after the power failure. That state is durable on the new disk.
func (d *disk) copyTo(target *disk, failure powerFailure) {
	d.lock.Lock()
	defer d.lock.Unlock()
	if !d.KeepsHistory {
		panic("cannot copy a disk that keeps no history")
	}
	replay{failure, rand.New(rand.NewPCG(failure.Seed, 0))}.copyDirectory(d.root, target.root)
}

type replay struct {
	powerFailure
	random *rand.Rand
}

// chanceOf returns the probability with which each change to a node survives if it is not durable.
func (r replay) chanceOf(n *node) float64 {
	switch {
	case r.Survivors == "all" || (r.Survivors == "names" && n.IsDir()):
		return 1
	case r.Survivors == "random":
		return []float64{0.1, 0.5, 0.9, 0.99}[r.random.IntN(4)]
	}
	return 0
}

func (r replay) copyDirectory(source, target *node) {
	entries, chance := map[string]*node{}, r.chanceOf(source)
	for _, c := range source.history {
		if c.visibleFrom > r.Position || (c.durableFrom > r.Position && r.random.Float64() >= chance) {
			continue
		}
		if entries[c.removed] == c.child {
			delete(entries, c.removed)
		}
		if c.added != "" {
			entries[c.added] = c.child
		}
	}
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		original := entries[name]
		child := target.newChild(name, original.mode)
		target.AddChild(name, &child.Inode, false)
		target.history = append(target.history, &change{kind: relink, added: name, child: child})
		switch original.mode & syscall.S_IFMT {
		case syscall.S_IFDIR:
			r.copyDirectory(original, child)
		case syscall.S_IFREG:
			child.data = r.contentOf(original)
			if target.disk.KeepsHistory {
				child.history = []*change{{kind: write, data: bytes.Clone(child.data)}}
			}
		}
	}
}

func (r replay) contentOf(file *node) []byte {
	data, chance := make([]byte, 0, len(file.data)), r.chanceOf(file)
	for _, c := range file.history {
		switch {
		case c.visibleFrom > r.Position:
			return data
		case c.durableFrom <= r.Position || (c.kind == resize && r.random.Float64() < chance):
			data = c.applyTo(data)
		default:
			for start := 0; start < len(c.data); {
				end := min(len(c.data), start+sectorBytes-(c.offset+start)%sectorBytes)
				if r.random.Float64() < chance {
					data = (&change{kind: write, offset: c.offset + start, data: c.data[start:end]}).applyTo(data)
				}
				start = end
			}
		}
	}
	return data
}
