// Sendmail sends one email with a PDF, an inline image and non-ASCII names through a provider's
// API, so that you can check your account and see what arrives:
//
//	POSTMARK_SERVER_TOKEN=… go run . -sender postmark -from you@shop.example -to you@example.com
//
// The sender resend needs RESEND_API_KEY, and ses uses the AWS SDK's usual credentials and region.
package main

import (
	"context"
	"crypto/rand"
	"embed"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sesv2"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/cloud/amazonses"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/postmark"
	"github.com/gorm-outbox/outbox/transports/email/resend"
)

//go:embed invoice.pdf logo.png
var files embed.FS

func main() {
	name := flag.String("sender", "", "postmark, ses or resend (required)")
	from := flag.String("from", "", "an address that the provider has verified (required)")
	to := flag.String("to", "", "the recipient's address (required)")
	url := flag.String("url", "", "the API's base URL, if it is not the provider's default")
	flag.Parse()
	if *name == "" || *from == "" || *to == "" {
		flag.Usage()
		os.Exit(2)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	sender, err := newSender(ctx, *name, *url)
	if err != nil {
		log.Fatal(err)
	}
	transport, err := email.New(email.Config{
		From: "Café Zoë <" + *from + ">", Render: render, Sender: sender, Open: email.Files(files),
	})
	if err != nil {
		log.Fatal(err)
	}

	// An application enqueues a message instead, and its processor makes this call.
	key := rand.Text()
	id, err := transport.Send(ctx, outbox.Delivery{
		Recipient: `"Müller, José" <` + *to + ">", MessageID: key, ProviderKey: key, Attempt: 1,
	})
	if err != nil {
		log.Fatal(errors.Join(err, errors.Unwrap(err))) // the cause has the provider's response
	}
	fmt.Println("sent:", id)
}

func newSender(ctx context.Context, name, url string) (email.Sender, error) {
	switch name {
	case "postmark":
		return postmark.New(postmark.Config{
			ServerToken: os.Getenv("POSTMARK_SERVER_TOKEN"), BaseURL: url, IncludeResponse: true,
		})
	case "ses":
		return newSES(ctx, url)
	case "resend":
		return resend.New(resend.Config{
			APIKey: os.Getenv("RESEND_API_KEY"), BaseURL: url, IncludeResponse: true,
		})
	default:
		return nil, fmt.Errorf("-sender is %q, must be postmark, ses or resend", name)
	}
}

// newSES checks the region and the credentials first, because the sender reports the lack of either
// only as credentials/not_sent.
func newSES(ctx context.Context, url string) (email.Sender, error) {
	cfg, err := config.LoadDefaultConfig(ctx, config.WithBaseEndpoint(url))
	if err != nil {
		return nil, err
	}
	if cfg.Region == "" {
		return nil, errors.New("the AWS region is missing; set AWS_REGION")
	}
	if _, err := cfg.Credentials.Retrieve(ctx); err != nil {
		return nil, fmt.Errorf("the AWS credentials are missing; set AWS_PROFILE, or "+
			"AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY: %w", err)
	}
	return amazonses.New(amazonses.Config{Client: sesv2.NewFromConfig(cfg), IncludeResponse: true})
}

func render(context.Context, outbox.Delivery) (email.Message, error) {
	const text = "Hello José, this email should have a blue logo and a PDF named Café invoice.pdf."
	return email.Message{
		Subject: "Your invoice from Café Zoë ✓",
		Text:    text,
		HTML:    `<img src="cid:logo" alt="The logo is missing"><p>` + text + "</p>",
		Attachments: []email.Attachment{
			{Ref: "invoice.pdf", Name: "Café invoice.pdf"},
			{Ref: "logo.png", ContentID: "logo"},
		},
	}, nil
}
