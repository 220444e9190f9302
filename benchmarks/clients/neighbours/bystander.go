// The bystander: one clientv3 whose operations run side by side. It logs the seconds and the name of each.
package main

import (
	"log"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	pageKeys     = 500
	leaseSeconds = 10
	// The row has failed long before.
	waitMax = 6 * time.Second
)

func timed[T any](name string, operation func() (T, error)) T {
	began := time.Now()
	report := func() { log.Printf("%.3f %s", time.Since(began).Seconds(), name) }
	alarm := time.AfterFunc(waitMax, func() {
		report()
		log.Fatalf("%s: no answer in %v", name, waitMax)
	})
	result, err := operation()
	alarm.Stop()
	report()
	if err != nil {
		log.Fatalf("%s: %v", name, err)
	}
	return result
}

func bystander() func() {
	// The first value is much larger than the others, to mislead an estimate of the page's size.
	first := noise[:100_000]
	must(owner.Put(ctx, keyOf(0), first))
	write(numbers(1, group.Keys-1))
	client := connect(group.Address, "root")
	lease := must(client.Grant(ctx, leaseSeconds)).ID
	changes := client.Watch(ctx, "/large", clientv3.WithCreatedNotify())
	<-changes

	put := func(name, key string, size int) string {
		value := (time.Now().String() + noise[:size])[:size]
		timed(name, func() (any, error) { return client.Put(ctx, key, value, clientv3.WithLease(lease)) })
		return value
	}
	putAndGet := func() {
		value := put("put 1 kB", "/small", 1000)
		found := timed("get", func() (*clientv3.GetResponse, error) { return client.Get(ctx, "/small") }).Kvs
		if len(found) != 1 || string(found[0].Value) != value {
			log.Fatal("get: wrong result")
		}
	}
	putAndWatch := func() {
		value := put("put 1 MB", "/large", 1_000_000)
		events := timed("event", func() ([]*clientv3.Event, error) {
			response := <-changes
			return response.Events, response.Err()
		})
		if len(events) != 1 || string(events[0].Kv.Value) != value {
			log.Fatal("event: wrong result")
		}
	}
	list := func() {
		keys := expected{0, group.Keys}
		for start := 0; start < group.Keys; start += pageKeys {
			page := timed("page", func() (*clientv3.GetResponse, error) {
				return client.Get(ctx, keyOf(start), clientv3.WithRange(string(prefixEnd())), clientv3.WithLimit(pageKeys))
			})
			for _, pair := range page.Kvs {
				if keys.next == 0 && string(pair.Value) == first {
					keys.next++
				} else {
					keys.take(pair.Key, pair.Value)
				}
			}
		}
		keys.checkComplete()
	}
	renewer := client
	if group.Route == "proxy" { // upstream's proxy answers only once in a third of the TTL
		renewer = owner
	}
	// KeepAlive hides its waits, and KeepAliveOnce logs in each time.
	renewals := must(pb.NewLeaseClient(renewer.ActiveConnection()).LeaseKeepAlive(ctx))
	renew := func() {
		check(renewals.Send(&pb.LeaseKeepAliveRequest{ID: int64(lease)}))
		if timed("keep-alive", renewals.Recv).TTL <= 0 {
			log.Fatal("keep-alive: the lease has expired")
		}
	}
	loops := []struct {
		periodSeconds float64
		work          func()
	}{{0.1, putAndGet}, {0.5, putAndWatch}, {1, list}, {0.5, renew}}
	return func() {
		together(len(loops), func(number int) { repeat(loops[number].periodSeconds, loops[number].work) })
	}
}
