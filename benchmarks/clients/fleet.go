// Loads by upstream's clientv3, with mutual TLS:
//
//	fleet hold  ENDPOINTS CA CERT KEY CLIENTS          each client holds a lease and a watch
//	fleet renew ENDPOINTS CA CERT KEY CLIENTS ROUNDS   each client sends keep-alives, one after the other
//
// It prints an empty line when it is ready, waits for a line of input, and then prints its result.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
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
	// Clients begin one after the other, so their keep-alives do not all come at once.
	startPause = 5 * time.Millisecond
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

// hold returns a check, which says whether the client still has its lease and its watch.
func hold(client *clientv3.Client) func() bool {
	lease := must(client.Grant(ctx, leaseSeconds)).ID
	renewals := must(client.KeepAlive(ctx, lease))
	var isLost atomic.Bool
	go func() {
		for range renewals {
		}
		isLost.Store(true)
	}()
	key := fmt.Sprint("fleet/", lease)
	revision := must(client.Put(ctx, key, "", clientv3.WithLease(lease))).Header.Revision
	changes := client.Watch(ctx, key, clientv3.WithRev(revision+1))

	return func() bool {
		limited, cancel := context.WithTimeout(ctx, checkTime)
		defer cancel()
		for {
			_, err := client.Put(limited, key, "end", clientv3.WithLease(lease))
			if isLost.Load() || err == rpctypes.ErrLeaseNotFound {
				return false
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
			return len(change.Events) > 0 && string(change.Events[0].Kv.Value) == "end"
		case <-limited.Done():
			return false
		}
	}
}

// renew returns the load, which says whether each keep-alive renewed the lease.
func renew(client *clientv3.Client) func() bool {
	lease := must(client.Grant(ctx, int64(lifetime.Seconds())))
	stream := must(pb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(ctx))
	return func() bool {
		for range must(strconv.Atoi(os.Args[7])) {
			if stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(lease.ID)}) != nil || must(stream.Recv()).TTL != lease.TTL {
				return false
			}
		}
		return true
	}
}

func main() {
	time.AfterFunc(lifetime, func() { panic("the load takes too long") })
	prepare := hold
	if os.Args[1] == "renew" {
		prepare = renew
	}
	files := transport.TLSInfo{TrustedCAFile: os.Args[3], CertFile: os.Args[4], KeyFile: os.Args[5]}
	config := clientv3.Config{Endpoints: strings.Split(os.Args[2], ","), TLS: must(files.ClientConfig()), Logger: zap.NewNop()}

	jobs := make([]func() bool, must(strconv.Atoi(os.Args[6])))
	var running sync.WaitGroup
	// A slow machine must not begin with a storm of handshakes.
	starting := make(chan bool, 16)
	for number := range jobs {
		starting <- true
		running.Go(func() {
			jobs[number] = prepare(must(clientv3.New(config)))
			<-starting
		})
		time.Sleep(startPause)
	}
	running.Wait()
	fmt.Println()
	input := bufio.NewReader(os.Stdin)
	must(input.ReadString('\n'))

	var failed atomic.Int64
	for _, job := range jobs {
		running.Go(func() {
			if !job() {
				failed.Add(1)
			}
		})
	}
	running.Wait()
	fmt.Println(failed.Load())
	// The end of the connections is no part of the measurement.
	input.ReadString('\n')
}
