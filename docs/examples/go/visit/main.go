package main

import (
	"context"
	"fmt"
	"log"
	"strconv"
	"time"

	"example.com/hello/regatta/pb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

var table, key = []byte("hello"), []byte("visits")

func main() {
	trusted, err := credentials.NewClientTLSFromFile("server.crt", "")
	if err != nil {
		log.Fatal(err)
	}
	connection, err := grpc.NewClient("localhost:8443", grpc.WithTransportCredentials(trusted))
	if err != nil {
		log.Fatal(err)
	}
	defer connection.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	count, err := visit(ctx, pb.NewKVClient(connection))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("Visits:", count)
}

func visit(ctx context.Context, kv pb.KVClient) (int, error) {
	for {
		answer, err := kv.Range(ctx, &pb.RangeRequest{Table: table, Key: key, Linearizable: true})
		if err != nil {
			return 0, err
		}
		isThere, count := len(answer.Kvs) > 0, 0
		compare := &pb.Compare{Key: key} // without a value, this tests that the key exists
		if isThere {
			old := answer.Kvs[0].Value
			if count, err = strconv.Atoi(string(old)); err != nil {
				return 0, err
			}
			compare.TargetUnion = &pb.Compare_Value{Value: old}
		}
		put := []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{
			RequestPut: &pb.RequestOp_Put{Key: key, Value: []byte(strconv.Itoa(count + 1))}}}}
		txn := &pb.TxnRequest{Table: table, Compare: []*pb.Compare{compare}}
		if isThere {
			txn.Success = put
		} else {
			txn.Failure = put
		}
		done, err := kv.Txn(ctx, txn)
		if err != nil {
			return 0, err
		}
		if done.Succeeded == isThere {
			return count + 1, nil
		}
	}
}
