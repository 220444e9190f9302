// Loads by upstream's clientv3, with mutual TLS:
//
//	fleet hold  ENDPOINTS CA CERT KEY CLIENTS          each client holds a lease and a watch
//	fleet renew ENDPOINTS CA CERT KEY CLIENTS ROUNDS   each client sends keep-alives, one after the other
//
// It prints an empty line when it is ready, waits for a line of input, and then prints how many clients have failed,
// as a JSON object with a count for each cause.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	leaseSeconds = 15
	gcPercent    = 300
	// Clients begin one after the other, so their keep-alives do not all come at once.
	startPause = 10 * time.Millisecond
	stallTime  = time.Second
	// The TTL begins in clientv3 a moment before this program sees the renewal.
	clockSlack = 500 * time.Millisecond
	checkTime  = time.Minute
	lifetime   = 10 * time.Minute
)

var ctx = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// stalledAt is when a timer of this process was last late by stallTime, in Unix nanoseconds.
var stalledAt atomic.Int64

func watchStalls() {
	for {
		began := time.Now()
		time.Sleep(stallTime / 10)
		if time.Since(began) > stallTime+stallTime/10 {
			stalledAt.Store(time.Now().UnixNano())
		}
	}
}

// explainLoss says why clientv3 has closed the channel of a lease's renewals.
func explainLoss(renewed time.Time) string {
	cause := "lease, reported as expired"
	if time.Since(renewed) > leaseSeconds*time.Second-clockSlack {
		cause = "lease, no keep-alive response within the TTL"
	}
	if stalledAt.Load() > renewed.UnixNano() {
		cause += ", while the clients' own process stalled"
	}
	return cause
}

// hold returns a check, which says what the client has lost and why, or nothing.
func hold(client *clientv3.Client) func() string {
	lease := must(client.Grant(ctx, leaseSeconds)).ID
	renewals := must(client.KeepAlive(ctx, lease))
	var loss atomic.Value
	go func() {
		renewed := time.Now()
		for range renewals {
			renewed = time.Now()
		}
		loss.Store(explainLoss(renewed))
	}()
	key := fmt.Sprint("fleet/", lease)
	revision := must(client.Put(ctx, key, "", clientv3.WithLease(lease))).Header.Revision
	changes := client.Watch(ctx, key, clientv3.WithRev(revision+1))

	return func() string {
		limited, cancel := context.WithTimeout(ctx, checkTime)
		defer cancel()
		for {
			if cause, isLost := loss.Load().(string); isLost {
				return cause
			}
			_, err := client.Put(limited, key, "end", clientv3.WithLease(lease))
			if err == rpctypes.ErrLeaseNotFound {
				return "lease, reported as expired"
			}
			if err == nil {
				break
			}
			// A put that fails for another reason says nothing about the lease.
			must(0, limited.Err())
			time.Sleep(time.Second)
		}
		select {
		case change := <-changes:
			if len(change.Events) > 0 && string(change.Events[0].Kv.Value) == "end" {
				return ""
			}
			return fmt.Sprint("watch, ended or wrong: ", change.Err())
		case <-limited.Done():
			return "watch, no event"
		}
	}
}

// renew returns the load, which says nothing if each keep-alive renewed the lease.
func renew(client *clientv3.Client) func() string {
	lease := must(client.Grant(ctx, int64(lifetime.Seconds())))
	stream := must(pb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(ctx))
	return func() string {
		for range must(strconv.Atoi(os.Args[7])) {
			if stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(lease.ID)}) != nil || must(stream.Recv()).TTL != lease.TTL {
				return "lease, not renewed"
			}
		}
		return ""
	}
}

func main() {
	time.AfterFunc(lifetime, func() { panic("the load takes too long") })
	prepare := hold
	if os.Args[1] == "renew" {
		prepare = renew
	}
	if os.Args[1] == "hold" {
		// The clients share the members' cores, which a real fleet does not. So they must cost little.
		runtime.GOMAXPROCS(1)
		debug.SetGCPercent(gcPercent)
	}
	files := transport.TLSInfo{TrustedCAFile: os.Args[3], CertFile: os.Args[4], KeyFile: os.Args[5]}
	config := clientv3.Config{Endpoints: strings.Split(os.Args[2], ","), TLS: must(files.ClientConfig()), Logger: zap.NewNop()}

	clients := make([]*clientv3.Client, must(strconv.Atoi(os.Args[6])))
	var running sync.WaitGroup
	// A slow machine must not begin with a storm of handshakes.
	connecting := make(chan bool, 16)
	for number := range clients {
		connecting <- true
		running.Go(func() {
			clients[number] = must(clientv3.New(config))
			must(clients[number].Get(ctx, "fleet", clientv3.WithSerializable()))
			<-connecting
		})
	}
	running.Wait()
	jobs := make([]func() string, len(clients))
	starting := make(chan bool, 64)
	for number, client := range clients {
		starting <- true
		running.Go(func() {
			jobs[number] = prepare(client)
			<-starting
		})
		time.Sleep(startPause)
	}
	running.Wait()
	go watchStalls()
	fmt.Println()
	input := bufio.NewReader(os.Stdin)
	must(input.ReadString('\n'))

	failures := map[string]int{}
	var counting sync.Mutex
	for _, job := range jobs {
		running.Go(func() {
			if cause := job(); cause != "" {
				counting.Lock()
				defer counting.Unlock()
				failures[cause]++
			}
		})
	}
	running.Wait()
	fmt.Println(string(must(json.Marshal(failures))))
	// The end of the connections is no part of the measurement.
	input.ReadString('\n')
}
