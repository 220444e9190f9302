// Judges a file as backup sidecars do before they start a member: bolt_check FILE
//
// It opens the file with bbolt for writing, runs bbolt's consistency check, and prints the revision of the last record.
// With a second argument, it then tries to commit a change. Each failure makes it panic.
package main

import (
	"encoding/binary"
	"fmt"
	"os"
	"time"

	bolt "go.etcd.io/bbolt"
)

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	db, err := bolt.Open(os.Args[1], 0o600, &bolt.Options{Timeout: time.Minute})
	must(err)
	must(db.View(func(tx *bolt.Tx) error {
		for fault := range tx.Check() {
			must(fault)
		}
		last, _ := tx.Bucket([]byte("key")).Cursor().Last()
		fmt.Println(binary.BigEndian.Uint64(last))
		return nil
	}))
	if len(os.Args) > 2 {
		must(db.Update(func(tx *bolt.Tx) error {
			return tx.Bucket([]byte("meta")).Put([]byte(os.Args[2]), nil)
		}))
	}
	must(db.Close())
}
