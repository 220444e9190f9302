// A neighbour's calls, over gRPC or the JSON gateway. They are never retried, so a call that a member ends is noticed.
package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math"
	"net"
	"net/http"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

type route interface {
	list(request *pb.RangeRequest, keys *expected)
	// watch returns once the watch exists. Its result reads all the keys, and ends the watch.
	watch(request *pb.WatchCreateRequest) func(keys *expected)
	put(request *pb.PutRequest)
	backup(take func(blob []byte))
}

func newRoute() route {
	if group.Route == "gateway" {
		open := func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) }
		return overGateway{&http.Client{Transport: &http.Transport{DialContext: open}}}
	}
	return overGRPC{must(grpc.NewClient("passthrough:///"+group.Address,
		grpc.WithContextDialer(dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32))))}
}

type overGRPC struct{ *grpc.ClientConn }

func (r overGRPC) list(request *pb.RangeRequest, keys *expected) {
	for _, pair := range served(pb.NewKVClient(r.ClientConn).Range(ctx, request)).Kvs {
		keys.take(pair.Key, pair.Value)
	}
}

func (r overGRPC) watch(request *pb.WatchCreateRequest) func(*expected) {
	watching, cancel := context.WithCancel(ctx)
	stream := must(pb.NewWatchClient(r.ClientConn).Watch(watching))
	check(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}}))
	served(stream.Recv())
	return func(keys *expected) {
		defer cancel()
		for keys.next < keys.end {
			response := served(stream.Recv())
			if response.Canceled {
				served(0, fmt.Errorf("the watch was canceled: %v", response))
			}
			for _, event := range response.Events {
				keys.take(event.Kv.Key, event.Kv.Value)
			}
		}
	}
}

func (r overGRPC) put(request *pb.PutRequest) {
	served(pb.NewKVClient(r.ClientConn).Put(ctx, request))
}

func (r overGRPC) backup(take func([]byte)) {
	stream := must(pb.NewMaintenanceClient(r.ClientConn).Snapshot(ctx, &pb.SnapshotRequest{}))
	for response, err := stream.Recv(); err != io.EOF; response, err = stream.Recv() {
		take(served(response, err).Blob)
	}
}

type overGateway struct{ *http.Client }

// fields reads a body's strings. A JSON parser would take more CPU time than the member, and base64 has no quotes.
type fields struct {
	*bufio.Reader
	io.Closer
}

// skipTo returns false if the body ends before a field with this name.
func (body fields) skipTo(name string) bool {
	for {
		text, err := body.ReadSlice('"')
		if err == io.EOF {
			return false
		}
		switch string(served(text, err)[:len(text)-1]) {
		case name:
			return true
		case "error", "canceled":
			rest, _ := body.Peek(body.Buffered())
			served(0, fmt.Errorf("the stream was ended: %.200s", rest))
		}
	}
}

func (body fields) decode() []byte {
	served(body.ReadSlice('"'))
	text := served(body.ReadBytes('"'))
	return must(base64.StdEncoding.AppendDecode(nil, text[:len(text)-1]))
}

func (body fields) takePair(keys *expected) bool {
	if !body.skipTo("key") {
		return false
	}
	key := body.decode()
	body.skipTo("value")
	keys.take(key, body.decode())
	return true
}

func (r overGateway) post(path string, request any) fields {
	text := bytes.NewReader(must(json.Marshal(request)))
	response := served(r.Post("http://"+group.Address+"/v3/"+path, "application/json", text))
	if response.StatusCode != http.StatusOK {
		served(0, fmt.Errorf("%s: %.200s", response.Status, served(io.ReadAll(response.Body))))
	}
	return fields{bufio.NewReaderSize(response.Body, 64<<10), response.Body}
}

func (r overGateway) list(request *pb.RangeRequest, keys *expected) {
	body := r.post("kv/range", request)
	defer body.Close()
	for body.takePair(keys) {
	}
}

func (r overGateway) watch(request *pb.WatchCreateRequest) func(*expected) {
	body := r.post("watch", map[string]any{"create_request": request})
	body.skipTo("created")
	return func(keys *expected) {
		defer body.Close()
		for keys.next < keys.end {
			if !body.takePair(keys) {
				log.Fatal("the watch has ended")
			}
		}
	}
}

func (r overGateway) put(request *pb.PutRequest) {
	body := r.post("kv/put", request)
	defer body.Close()
	served(io.ReadAll(body))
}

func (r overGateway) backup(take func([]byte)) {
	body := r.post("maintenance/snapshot", struct{}{})
	defer body.Close()
	for body.skipTo("blob") {
		take(body.decode())
	}
}
