// What neighbours do. Each kind writes the data that it needs, and returns its load.
package main

import (
	"bytes"
	"crypto/sha256"
	"log"
	"math"
	"math/rand"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

var kinds = map[string]func() func(){
	"bystander": bystander,
	"list":      lists,
	"watch":     watches,
	"resume":    resumes,
	"upload":    uploads,
	"backup":    backups,
	"history":   resumesOverLargeHistory,
	"lease":     putsOnSharedLease,
	"cold":      pagesOfColdStore,
	"deleted":   readsBehindDeletedKeys,
}

// onEach returns a load in which every client repeats its calls, on a connection of its own.
func onEach(call func(via route, number int)) func() {
	return func() {
		together(group.Clients, func(client int) {
			via := newRoute()
			together(group.Calls, func(own int) {
				repeat(group.Period, func() { call(via, client*group.Calls+own) })
			})
		})
	}
}

func prefixEnd() []byte {
	return []byte(clientv3.GetPrefixRangeEnd(group.Prefix))
}

func watchFrom(revision int64) *pb.WatchCreateRequest {
	return &pb.WatchCreateRequest{Key: []byte(group.Prefix), RangeEnd: prefixEnd(), StartRevision: revision}
}

func read(via route, first, count int) {
	keys := expected{first, first + count}
	via.list(&pb.RangeRequest{Key: []byte(keyOf(first)), RangeEnd: []byte(keyOf(keys.end))}, &keys)
	keys.checkComplete()
}

func lists() func() {
	write(numbers(0, group.Keys))
	return onEach(func(via route, _ int) { read(via, 0, group.Keys) })
}

// In each period, the watchers get the group's number of new keys.
func watches() func() {
	var readers []func(*expected)
	for range group.Clients {
		readers = append(readers, newRoute().watch(watchFrom(0)))
	}
	rounds := int(math.Ceil(group.Seconds / group.Period))
	return func() {
		go func() {
			ticks := time.Tick(duration(group.Period))
			for round := range rounds {
				write(numbers(round*group.Keys, group.Keys))
				<-ticks
			}
		}()
		together(group.Clients, func(client int) { readers[client](&expected{0, rounds * group.Keys}) })
	}
}

func resumes() func() {
	request := watchFrom(nextRevision())
	write(numbers(0, group.Keys))
	return onEach(func(via route, _ int) { via.watch(request)(&expected{0, group.Keys}) })
}

func uploads() func() {
	load := onEach(func(via route, number int) {
		via.put(&pb.PutRequest{Key: []byte(keyOf(number)), Value: []byte(valueOf(number))})
	})
	return func() {
		load()
		for number := range group.Clients * group.Calls {
			read(overGRPC{owner.ActiveConnection()}, number, 1)
		}
	}
}

// The last message of a backup is the checksum of the others.
func backups() func() {
	write(numbers(0, group.Keys))
	return onEach(func(via route, _ int) {
		var last []byte
		sum, size := sha256.New(), 0
		via.backup(func(blob []byte) {
			size += must(sum.Write(last))
			last = blob
		})
		if size < group.Keys*group.Size || !bytes.Equal(sum.Sum(nil), last) {
			log.Fatalf("wrong result: the backup of %d bytes is incomplete or corrupt", size)
		}
	})
}

// The watch's only event follows many changes of another key. Small ones come first, to mislead a scan that adapts.
func resumesOverLargeHistory() func() {
	request := watchFrom(nextRevision())
	together(64, func(int) {
		for range 31 {
			must(owner.Put(ctx, "/unwatched", "small"))
		}
	})
	for number := range group.Keys {
		must(owner.Put(ctx, "/unwatched", valueOf(number)))
	}
	write([]int{0})
	return onEach(func(via route, _ int) { via.watch(request)(&expected{0, 1}) })
}

// Unlike root, the user needs permission for every key of the lease.
func putsOnSharedLease() func() {
	onLease := clientv3.WithLease(must(owner.Grant(ctx, 3600)).ID)
	write(shuffled(), onLease)
	for _, name := range []string{"root", "agent"} {
		must(owner.UserAdd(ctx, name, group.Password))
		must(owner.RoleAdd(ctx, name))
		must(owner.UserGrantRole(ctx, name, name))
	}
	readWrite := clientv3.PermissionType(clientv3.PermReadWrite)
	must(owner.RoleGrantPermission(ctx, "agent", group.Prefix, string(prefixEnd()), readWrite))
	must(owner.AuthEnable(ctx))
	agent := connect(group.Address, "agent")
	return func() {
		together(group.Calls, func(number int) {
			repeat(group.Period, func() { must(agent.Put(ctx, keyOf(group.Keys+number), valueOf(number), onLease)) })
		})
	}
}

func shuffled() []int {
	return rand.New(rand.NewSource(1)).Perm(group.Keys)
}

// The values of one page lie all over the file.
func pagesOfColdStore() func() {
	write(shuffled())
	var pages atomic.Int64
	return onEach(func(via route, _ int) {
		read(via, int(pages.Add(1))%(group.Keys/pageKeys)*pageKeys, pageKeys)
	})
}

func readsBehindDeletedKeys() func() {
	write(numbers(0, group.Keys+1))
	must(owner.Delete(ctx, keyOf(0), clientv3.WithRange(keyOf(group.Keys))))
	return onEach(func(via route, _ int) {
		keys := expected{group.Keys, group.Keys + 1}
		via.list(&pb.RangeRequest{Key: []byte(group.Prefix), RangeEnd: prefixEnd(), Limit: 1}, &keys)
		keys.checkComplete()
	})
}
