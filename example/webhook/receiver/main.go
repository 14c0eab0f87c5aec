// Command receiver verifies and prints webhooks, as docs/webhooks.md describes.
package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"

	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

func main() {
	secret := os.Getenv("WEBHOOK_SECRET")
	verifier, err := webhooks.NewWebhook(secret)
	if secret == "" || err != nil { // anybody could sign with an empty secret
		log.Fatal("WEBHOOK_SECRET is missing or invalid")
	}
	http.HandleFunc("POST /hooks", func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
		if err != nil || verifier.Verify(body, r.Header) != nil {
			http.Error(w, "invalid signature", http.StatusUnauthorized)
			return
		}
		fmt.Printf("verified %s: %s\n", r.Header.Get("webhook-id"), body)
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:9000", nil))
}
