// A neighbour's connection: fast, slow until the row ends, or hung after its first bytes.
package main

import (
	"context"
	"log"
	"net"
	"sync/atomic"
	"time"
)

const (
	slowBytesPerSecond = 125_000
	pieceBytes         = 16 << 10
	// Enough for the handshake and the start of a message, and less than HTTP/2's initial window.
	bytesBeforeHang = 32 << 10
	// Loopback's own buffers would take megabytes off the member at once.
	socketBufferBytes = 128 << 10
)

// The most that one slow or hung link has carried.
var furthestBytes atomic.Int64

type link struct {
	net.Conn
	movedBytes atomic.Int64
}

func dial(_ context.Context, address string) (net.Conn, error) {
	connection := must(net.Dial("tcp", address)).(*net.TCPConn)
	if group.Pace == "fast" {
		return connection, nil
	}
	check(connection.SetReadBuffer(socketBufferBytes))
	return &link{Conn: connection}, nil
}

func (l *link) move(transfer func([]byte) (int, error), data []byte) (int, error) {
	if isEnding() {
		return transfer(data)
	}
	size, err := transfer(data[:min(len(data), pieceBytes)])
	moved := l.movedBytes.Add(int64(size))
	for seen := furthestBytes.Load(); seen < moved; seen = furthestBytes.Load() {
		furthestBytes.CompareAndSwap(seen, moved)
	}
	if group.Pace == "hung" && moved >= bytesBeforeHang {
		<-ending
	}
	time.Sleep(duration(float64(size) / slowBytesPerSecond))
	return size, err
}

func (l *link) Read(data []byte) (int, error) {
	return l.move(l.Conn.Read, data)
}

func (l *link) Write(data []byte) (sent int, err error) {
	for sent < len(data) && err == nil {
		var size int
		size, err = l.move(l.Conn.Write, data[sent:])
		sent += size
	}
	return sent, err
}

// checkProgress fails if the member has served none of the group. Some may wait, because not all fit into its memory.
func checkProgress() {
	least := map[string]float64{"slow": slowBytesPerSecond * group.Seconds / 4, "hung": bytesBeforeHang}[group.Pace]
	if moved := furthestBytes.Load(); float64(moved) < least {
		log.Fatalf("no progress: at most %d bytes on a connection", moved)
	}
}

// served is must for a neighbour's call. A member may end the calls of a hung one, which then stays silent.
func served[T any](value T, err error) T {
	if err != nil && group.Pace == "hung" {
		<-ending
	}
	return must(value, err)
}
