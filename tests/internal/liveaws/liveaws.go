// Package liveaws configures the AWS SDK for the checks of package livetest.
package liveaws

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/gorm-outbox/outbox/internal/livetest"
)

// Config returns the settings for the run's target. They come from our own variables only, so the
// SDK reads no profile and never asks the instance metadata service.
func Config(r *livetest.Run) aws.Config {
	credentials := aws.Credentials{
		AccessKeyID: r.Need("AWS_KEY_ID"), SecretAccessKey: r.Need("AWS_SECRET"),
		SessionToken: r.Lookup("AWS_SESSION_TOKEN"),
	}
	cfg := aws.Config{
		Region: r.Need("AWS_REGION"), HTTPClient: r.Client,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return credentials, nil
		}),
	}
	if r.URL != "" {
		cfg.BaseEndpoint = &r.URL
	}
	return cfg
}
