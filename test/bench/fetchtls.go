package main

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"time"
)

// serveTLS sends zeros over TLS to whoever connects: what Go's crypto/tls moves when
// there is nothing else to do.
func serveTLS(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("tls", flag.ContinueOnError)
	address := flags.String("address", "127.0.0.1:0", "where to listen")
	if err := flags.Parse(args); err != nil {
		return err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return err
	}
	l, err := tls.Listen("tcp", *address, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { l.Close() })
	for {
		nc, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer nc.Close()
			for piece := make([]byte, 64<<10); err == nil; {
				_, err = nc.Write(piece)
			}
		}()
	}
}

// fetchMain reads over TLS for a while: what comes by itself or, with a path, the
// answers to one request after another.
func fetchMain(args []string) error {
	flags := flag.NewFlagSet("fetch", flag.ContinueOnError)
	address := flags.String("address", "", "")
	path := flags.String("path", "", "")
	authorization := flags.String("authorization", "", "")
	duration := flags.Duration("duration", time.Second, "")
	if err := flags.Parse(args); err != nil {
		return err
	}
	nc, err := tls.Dial("tcp", *address, insecure())
	if err != nil {
		return err
	}
	defer nc.Close()
	began := time.Now()
	var total int64
	buffer := make([]byte, 256<<10)
	if *path == "" {
		if err := nc.SetReadDeadline(began.Add(*duration)); err != nil {
			return err
		}
		for err == nil {
			var n int
			n, err = nc.Read(buffer)
			total += int64(n)
		}
		var late net.Error
		if !errors.As(err, &late) || !late.Timeout() {
			return err
		}
	}
	for r := bufio.NewReaderSize(nc, 64<<10); *path != "" && time.Since(began) < *duration; {
		if _, err := fmt.Fprintf(nc, "GET %s HTTP/1.1\r\nHost: %s\r\nAuthorization: %s\r\n\r\n", *path, *address, *authorization); err != nil {
			return err
		}
		resp, err := http.ReadResponse(r, nil)
		if err != nil {
			return err
		}
		n, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{resp.Body}, buffer)
		if resp.Body.Close(); err != nil || resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %w", resp.Status, err)
		}
		total += n
	}
	return json.NewEncoder(os.Stdout).Encode(loadResult{Requests: total, Seconds: time.Since(began).Seconds()})
}

// fetchTLS reads the same batches again and again, beside what crypto/tls moves alone.
func (b *bench) fetchTLS(ctx context.Context, a *accounts) error {
	if b.limit == nil {
		var err error
		if b.limit, err = b.startSelf(ctx, "tls", "-address"); err != nil {
			return err
		}
		if err := a.call(ctx, "POST /v1/topics", application, a.password, map[string]any{"name": "large", "partitions": 1}, nil); err != nil {
			return err
		}
		if err := b.load(ctx, "tls fill", a.secured.nodes[0], loadPlan{
			Connections: natsClients, Type: batchType, Path: "/v1/topics/large/batches?partition=0", BodyFile: b.file("large"),
			Authorization: a.headers["basic"],
		}); err != nil {
			return err
		}
	}
	path := fmt.Sprintf("/v1/topics/large/partitions/0/records?format=recordbatch&offset=0&max_bytes=%d", readMaxBytes)
	for _, f := range []struct{ name, address, path string }{
		{"limit", b.limit.address, ""}, {"chronik", a.secured.nodes[0].address, path},
	} {
		var r loadResult
		if err := child(ctx, &r, "fetch", "-address", f.address, "-path", f.path, "-authorization", a.headers["basic"],
			"-duration", b.length.String()); err != nil {
			return err
		}
		b.add("tls "+f.name+" bytes/s", r.rate())
	}
	return nil
}
