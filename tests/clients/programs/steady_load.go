// A load by upstream's clientv3: steady_load ENDPOINTS CA_FILE PASSWORD
//
// It puts and reads new keys below go/, all with one lease, and watches them until its input ends.
// The first failed request, lost lease or gap in the watch makes it panic. It prints the number of puts.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	writers      = 4
	leaseSeconds = 10
	pause        = 5 * time.Millisecond
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	ctx := context.Background()
	client := must(clientv3.New(clientv3.Config{
		Endpoints: strings.Split(os.Args[1], ","),
		TLS:       must(transport.TLSInfo{TrustedCAFile: os.Args[2]}.ClientConfig()),
		Username:  "root",
		Password:  os.Args[3],
	}))
	lease := must(client.Grant(ctx, leaseSeconds))
	renewals := must(client.KeepAlive(ctx, lease.ID))
	// Every revision changes a key, so a watch of all keys must see each revision.
	changes := client.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(lease.Revision+1))

	var puts atomic.Int64
	var isEnding atomic.Bool
	var writing sync.WaitGroup
	for range writers {
		writing.Go(func() {
			for !isEnding.Load() {
				key := fmt.Sprint("go/", puts.Add(1))
				must(client.Put(ctx, key, "", clientv3.WithLease(lease.ID)))
				if must(client.Get(ctx, key)).Count != 1 {
					panic("lost " + key)
				}
				time.Sleep(pause)
			}
		})
	}
	go func() {
		must(io.ReadAll(os.Stdin))
		isEnding.Store(true)
		writing.Wait()
		must(client.Put(ctx, "end", ""))
	}()
	go func() {
		for range renewals {
		}
		panic("the lease is lost")
	}()

	revision := lease.Revision
	for response := range changes {
		for _, event := range must(response.Events, response.Err()) {
			revision++
			if event.Kv.ModRevision != revision || event.Kv.Version != 1 {
				panic(fmt.Sprint("expected a new key at revision ", revision, ", got ", event))
			}
			if string(event.Kv.Key) == "end" {
				fmt.Println(puts.Load())
				return
			}
		}
	}
	panic("the watch has ended")
}
