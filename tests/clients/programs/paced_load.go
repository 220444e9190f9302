// A load by upstream's clientv3, all on one connection: paced_load ENDPOINT CA_FILE PASSWORD
//
// It keeps a lease alive and watches all keys. Each line of input names a call, and calls run concurrently. For each,
// it prints a JSON line with the error and the last watched revision. A lost lease or a wrong answer makes it panic.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"math/rand"
	"os"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	callTimeout  = 15 * time.Second
	leaseSeconds = 120 // longer than any outage that the soak allows
	keys         = 100
	valueBytes   = 2000
)

var (
	client           *clientv3.Client
	lease            clientv3.LeaseID
	written, watched atomic.Int64 // revisions
	watchErrors      = make(chan error)
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func put(ctx context.Context) error {
	key := fmt.Sprint("go/", rand.Intn(keys))
	response, err := client.Put(ctx, key, string(make([]byte, valueBytes)), clientv3.WithLease(lease))
	if err == nil {
		written.Store(response.Header.Revision)
	}
	return err
}

func list(ctx context.Context) error {
	known := written.Load()
	response, err := client.Get(ctx, "go/", clientv3.WithPrefix())
	if err != nil || known == 0 {
		return err
	}
	for _, kv := range response.Kvs {
		if kv.ModRevision >= known {
			return nil
		}
	}
	panic(fmt.Sprint("a list lacks the put of revision ", known))
}

func keepAlive(ctx context.Context) error {
	_, err := client.KeepAliveOnce(ctx, lease)
	return err
}

// waitWatched returns when the watch has reported the last put.
func waitWatched(ctx context.Context) error {
	for wanted := written.Load(); watched.Load() < wanted; {
		select {
		case err := <-watchErrors:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(10 * time.Millisecond):
		}
	}
	return nil
}

// watch expects each revision, because every revision changes a key.
func watch(ctx context.Context) {
	for {
		var err error
		for response := range client.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(watched.Load()+1)) {
			err = response.Err()
			for _, event := range response.Events {
				revision := event.Kv.ModRevision
				if last := watched.Swap(revision); revision != last && revision != last+1 {
					panic(fmt.Sprint("the watch went from revision ", last, " to ", revision))
				}
			}
		}
		watchErrors <- fmt.Errorf("the watch has ended: %v", err)
	}
}

func main() {
	ctx := context.Background()
	client = must(clientv3.New(clientv3.Config{
		Endpoints: os.Args[1:2],
		TLS:       must(transport.TLSInfo{TrustedCAFile: os.Args[2]}.ClientConfig()),
		Username:  "root",
		Password:  os.Args[3],
	}))
	granted := must(client.Grant(ctx, leaseSeconds))
	lease = granted.ID
	watched.Store(granted.Revision)
	go watch(ctx)
	renewing, stopRenewing := context.WithCancel(ctx)
	go func() {
		for range must(client.KeepAlive(renewing, lease)) {
		}
		if renewing.Err() == nil {
			panic("the lease is lost")
		}
	}()

	calls := map[string]func(context.Context) error{"put": put, "list": list, "keep-alive": keepAlive, "watch": waitWatched}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		name := input.Text()
		go func() {
			limited, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			text := ""
			if err := calls[name](limited); err != nil {
				text = err.Error()
			}
			fmt.Printf("%s\n", must(json.Marshal([]any{name, text, watched.Load()})))
		}()
	}
	stopRenewing()
	must(client.Revoke(ctx, lease))
}
