package main

import (
	"crypto/rand"
	"fmt"
	"log"

	"github.com/twmb/franz-go/pkg/kgo"
)

var codecs = map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}

func compression() kgo.CompressionCodec {
	found, isKnown := codecs[*codec]
	if !isKnown {
		log.Fatalf("the codec %q is unknown; use none, lz4 or zstd", *codec)
	}
	return found
}

// producedValues returns the values that a producer sends in turns. With a codec, they compress like an application's events.
func producedValues() (values [][]byte) {
	if *codec == "none" {
		return [][]byte{randomValue()}
	}
	const event = `{"event":"page_view","user":"%s","item":%d,"country":"DE","agent":"Mozilla/5.0 (X11; Linux x86_64)"}`
	for n := range 4096 {
		var value []byte
		for len(value) < *size {
			value = fmt.Appendf(value, event, rand.Text()[:12], n*7919%100003)
		}
		values = append(values, value[:*size])
	}
	return values
}
