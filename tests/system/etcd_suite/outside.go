// run.sh adds this file to etcd's test framework. It replaces each member with a tallyfs daemon.
package integration

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/testutil"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"google.golang.org/grpc"
)

// The daemon of one member. The timeout of the test bounds each wait in this file.
type outside struct {
	options, address, directory string
	process                     *exec.Cmd
}

// Each test has its own network and its own /mnt, but it may start several clusters.
var outsidePort = 22100

const outsidePause = 20 * time.Millisecond

func (c *cluster) outsideLaunch(t testutil.TB) {
	if c.cfg.ClientTLS != nil || c.cfg.QuotaBackendBytes != 0 || !c.cfg.UseGRPC {
		t.Skip("needs an option of etcd's server")
	}
	outsidePort += 20
	var peers []string
	for i := range c.Members {
		peers = append(peers, fmt.Sprintf("n%d=127.0.0.1:%d", i, outsidePort+10+i))
	}
	for i, m := range c.Members {
		for _, listener := range append(m.PeerListeners, m.ClientListeners...) {
			listener.Close()
		}
		if m.grpcBridge != nil {
			m.grpcBridge.Close()
		}
		m.grpcListener.Close()
		o := &m.outside
		o.address = fmt.Sprintf("127.0.0.1:%d", outsidePort+i)
		o.directory = fmt.Sprintf("/mnt/%d", outsidePort+i)
		o.options = fmt.Sprintf("name=n%d,cluster=%s,etcd=%s,etcd_tls=off,%s", i,
			strings.Join(peers, "/"), o.address, "heartbeat=20ms,election=200ms")
		os.MkdirAll(o.directory+"/mount", 0755)
		os.WriteFile(o.directory+"/key", []byte("what all of us know\n"), 0600)
		o.options += ",secret=" + o.directory + "/key"
		if err := m.outsideStart(); err != nil {
			t.Fatal(err)
		}
	}
	outsideLeader(c.Members)
	for _, m := range c.Members {
		m.outsideStatus()
	}
}

func (m *member) outsideStart() error {
	o := &m.outside
	daemon := dialer{network: "tcp", addr: o.address}
	m.grpcURL = "http://" + o.address
	o.process = exec.Command(os.Getenv("TALLYFS"), o.directory+"/data", o.directory+"/mount",
		"-f", "-o", o.options)
	o.process.Stderr = os.Stderr
	if err := o.process.Start(); err != nil {
		return err
	}
	for ; ; time.Sleep(outsidePause) {
		if connection, err := daemon.Dial(); err == nil {
			connection.Close()
			break
		}
	}
	if !m.useBridge {
		return nil
	}
	// A bridge ends for good if it can't reach the daemon once. So it starts last.
	name := "localhost:" + m.Name + "0"
	listener, err := transport.NewUnixListener(name)
	if err != nil {
		return err
	}
	m.grpcURL = "unix://" + name
	m.grpcBridge, err = newBridge(daemon, listener)
	return err
}

func (m *member) outsideKill() {
	m.closed = true
	if o := &m.outside; o.process != nil {
		o.process.Process.Kill()
		o.process.Wait()
		o.process = nil
		syscall.Unmount(o.directory+"/mount", syscall.MNT_DETACH)
	}
}

// Returns the status of a member, once it serves a linearizable read or asks for a user.
func (m *member) outsideStatus() *pb.StatusResponse {
	for ; ; time.Sleep(outsidePause) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		c, _ := grpc.Dial(m.outside.address, grpc.WithInsecure())
		_, readErr := pb.NewKVClient(c).Range(ctx, &pb.RangeRequest{Key: []byte("x")})
		status, err := pb.NewMaintenanceClient(c).Status(ctx, &pb.StatusRequest{})
		cancel()
		c.Close()
		served := readErr == nil || rpctypes.Error(readErr) == rpctypes.ErrUserEmpty
		if served && err == nil {
			return status
		}
	}
}

// Waits for a leader, and returns its index. A single member only has to know of a leader.
func outsideLeader(members []*member) int {
	for ; ; time.Sleep(outsidePause) {
		for i, m := range members {
			if m.outside.process == nil {
				continue
			}
			status := m.outsideStatus()
			if status.Leader == status.Header.MemberId || len(members) == 1 {
				return i
			}
		}
	}
}
