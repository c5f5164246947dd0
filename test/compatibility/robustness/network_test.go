package robustness

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"go.etcd.io/etcd/pkg/v3/expect"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
)

// healing selects what happens to the connections of an isolated member when the isolation ends.
type healing int

const (
	// deliverLate delivers everything that was sent during the isolation, as TCP does after a short outage.
	deliverLate healing = iota
	// resetConnections discards that data and closes the connections.
	resetConnections
)

// network forwards all peer traffic and can isolate one member in both directions. etcd's proxy cannot, because it sees only the
// connections to a member, and members also send and receive on the connections that they dial.
type network struct {
	members []e2e.EtcdProcess

	mutex   sync.Mutex
	changed *sync.Cond
	links   map[*link]bool
	// isolated is the index of the isolated member, or -1. isolatedPid is the id of its process.
	isolated, isolatedPid int
}

// link is one forwarded connection.
type link struct {
	target           int
	accepted, dialed net.Conn
	isCut            bool
}

// newNetwork takes the place of the members' proxies. Call it before the members start.
func newNetwork(t *testing.T, members []e2e.EtcdProcess) *network {
	n := &network{members: members, links: map[*link]bool{}, isolated: -1}
	n.changed = sync.NewCond(&n.mutex)
	for i, member := range members {
		route := member.Config().Proxy
		member.Config().Proxy = nil
		listener, err := net.Listen("tcp4", route.From.Host)
		require.NoError(t, err)
		t.Cleanup(func() { listener.Close() })
		go func() {
			for {
				accepted, err := listener.Accept()
				if err != nil {
					return
				}
				go n.forward(accepted, i, route.To.Host)
			}
		}()
	}
	return n
}

func (n *network) forward(accepted net.Conn, target int, address string) {
	defer accepted.Close()
	dialed, err := net.Dial("tcp4", address)
	if err != nil {
		return
	}
	defer dialed.Close()
	l := &link{target: target, accepted: accepted, dialed: dialed}
	n.mutex.Lock()
	n.links[l] = true
	n.cut(l)
	n.mutex.Unlock()

	ended := make(chan struct{}, 2)
	go n.copy(l, dialed, accepted, ended)
	go n.copy(l, accepted, dialed, ended)
	<-ended
	n.mutex.Lock()
	delete(n.links, l)
	n.mutex.Unlock()
}

// copy forwards one direction of a link. While the link is cut, it holds back both the data and the end of the stream.
func (n *network) copy(l *link, to, from net.Conn, ended chan<- struct{}) {
	buffer := make([]byte, 64*1024)
	for err := error(nil); err == nil; {
		var size int
		size, err = from.Read(buffer)
		n.mutex.Lock()
		for l.isCut {
			n.changed.Wait()
		}
		n.mutex.Unlock()
		if size > 0 {
			_, err = to.Write(buffer[:size])
		}
	}
	ended <- struct{}{}
}

// isolate cuts a member off, and returns how many of the open connections that it has dialed were cut.
func (n *network) isolate(member int) (outgoing int) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	n.isolated, n.isolatedPid = member, n.members[member].Logs().(*expect.ExpectProcess).Pid()
	var links []*link
	for l := range n.links {
		links = append(links, l)
	}
	n.cut(links...)
	for _, l := range links {
		if l.isCut && l.target != member {
			outgoing++
		}
	}
	return outgoing
}

// cut marks those links that lead to or from the isolated member. The caller holds the mutex.
func (n *network) cut(links ...*link) {
	if n.isolated < 0 {
		return
	}
	own := connectionsOf(n.isolatedPid)
	for _, l := range links {
		ports := [2]int{l.accepted.RemoteAddr().(*net.TCPAddr).Port, l.accepted.LocalAddr().(*net.TCPAddr).Port}
		l.isCut = l.target == n.isolated || own[ports]
	}
}

func (n *network) heal(how healing) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	n.isolated = -1
	for l := range n.links {
		if l.isCut && how == resetConnections {
			l.accepted.Close()
			l.dialed.Close()
		}
		l.isCut = false
	}
	n.changed.Broadcast()
}

// connectionsOf returns the local and remote port of each TCP connection of a process. Identifying the dialer through /proc
// keeps the proxy independent of the peer protocol, which is encrypted.
func connectionsOf(pid int) map[[2]int]bool {
	sockets := map[string]bool{}
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	for _, descriptor := range descriptors {
		if target, err := os.Readlink(descriptor); err == nil {
			sockets[target] = true
		}
	}
	table, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		panic(err)
	}
	connections := map[[2]int]bool{}
	for line := range strings.Lines(string(table)) {
		// The columns are described in the kernel's Documentation/networking/proc_net_tcp.rst.
		if columns := strings.Fields(line); len(columns) > 9 && sockets["socket:["+columns[9]+"]"] {
			var address uint32
			var ports [2]int
			fmt.Sscanf(columns[1]+" "+columns[2], "%x:%x %x:%x", &address, &ports[0], &address, &ports[1])
			connections[ports] = true
		}
	}
	return connections
}
