// Numbered keys, whose values follow from their numbers, so that a reader can check every byte cheaply.
package main

import (
	"crypto/rand"
	"fmt"
	"log"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	txnKeysMax  = 125
	txnBytesMax = 1_000_000
)

var noise = func() string {
	data := make([]byte, 4<<20)
	must(rand.Read(data))
	return string(data)
}()

func keyOf(number int) string {
	return fmt.Sprintf("%s%07d", group.Prefix, number)
}

func valueOf(number int) string {
	return noise[number%(1<<20):][:group.Size]
}

func numbers(first, count int) (all []int) {
	for offset := range count {
		all = append(all, first+offset)
	}
	return all
}

func write(order []int, options ...clientv3.OpOption) {
	for batch := range slices.Chunk(order, max(1, min(txnKeysMax, txnBytesMax/group.Size))) {
		var puts []clientv3.Op
		for _, number := range batch {
			puts = append(puts, clientv3.OpPut(keyOf(number), valueOf(number), options...))
		}
		must(owner.Txn(ctx).Then(puts...).Commit())
	}
}

func nextRevision() int64 {
	return must(owner.Get(ctx, group.Prefix)).Header.Revision + 1
}

// expected has the keys that a reader must still get, in order.
type expected struct{ next, end int }

func (keys *expected) take(key, value []byte) {
	if keys.next == keys.end || string(key) != keyOf(keys.next) || string(value) != valueOf(keys.next) {
		log.Fatalf("wrong result: %s with %d bytes in place of %s", key, len(value), keyOf(keys.next))
	}
	keys.next++
}

func (keys *expected) checkComplete() {
	if keys.next != keys.end {
		log.Fatalf("wrong result: %d keys are missing", keys.end-keys.next)
	}
}
