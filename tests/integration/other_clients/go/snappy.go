package main

import (
	"io"
	"sync/atomic"

	"github.com/golang/snappy"
	"google.golang.org/grpc/encoding"
)

// framedSnappy is the "snappy" encoding: a stream of frames with checksums, not a single block.
type framedSnappy struct{}

var unpackedCount atomic.Int64 // responses that arrived compressed

func init() { encoding.RegisterCompressor(framedSnappy{}) }

func (framedSnappy) Name() string { return "snappy" }

func (framedSnappy) Compress(target io.Writer) (io.WriteCloser, error) {
	return snappy.NewBufferedWriter(target), nil
}

func (framedSnappy) Decompress(source io.Reader) (io.Reader, error) {
	unpackedCount.Add(1)
	return snappy.NewReader(source), nil
}
