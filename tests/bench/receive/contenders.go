package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/IBM/sarama"
	"github.com/ThreeDotsLabs/watermill"
	wamqp "github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
	wkafka "github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/oteloutbox"
	"github.com/gorm-outbox/outbox/transports/amqp"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// prefetch is the count that Receive and the plain loop use. Watermill's default is 1.
const prefetch = 10

// consume runs the job's contender until ctx is done.
func (j job) consume(ctx context.Context, handler outbox.Transport) error {
	switch {
	case j.Contender == withWatermill:
		return j.route(ctx, handler)
	case j.Contender == plainLoop && j.RabbitMQ != "":
		return j.loopOnRabbitMQ(ctx, handler)
	case j.Contender == plainLoop:
		return j.loopOnKafka(ctx, handler)
	case j.RabbitMQ != "":
		return amqp.Receive(ctx, amqp.ReceiveConfig{URL: j.RabbitMQ, Queue: j.Source}, handler)
	}
	cfg := kafka.ReceiveConfig{
		Group: j.Group, Topics: []string{j.Source}, Options: []kgo.Opt{kgo.SeedBrokers(j.Kafka...)},
	}
	if j.Proxy != "" {
		cfg.Options = append(cfg.Options, kgo.Dialer(detour(j.Proxy).DialContext))
	}
	switch j.Contender {
	case receive12:
		cfg.Concurrency = 12
	case instrumented:
		tel, err := oteloutbox.New(oteloutbox.Options{
			TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSampler(sdktrace.NeverSample())),
			MeterProvider:  sdkmetric.NewMeterProvider(sdkmetric.WithReader(sdkmetric.NewManualReader())),
		})
		if err != nil {
			return err
		}
		cfg.Instrument = tel.Consumer("warehouse")
	}
	return kafka.Receive(ctx, cfg, handler)
}

// detour is the address of a proxy. Clients must dial it whatever address the broker advertises.
type detour string

// DialContext connects to the proxy.
func (d detour) DialContext(ctx context.Context, network, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, string(d))
}

// Dial connects to the proxy.
func (d detour) Dial(network, _ string) (net.Conn, error) { return net.Dial(network, string(d)) }

// loopOnKafka is a plain loop, which ends at a failure instead of retrying.
func (j job) loopOnKafka(ctx context.Context, handler outbox.Transport) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(j.Kafka...), kgo.ConsumerGroup(j.Group),
		kgo.ConsumeTopics(j.Source), kgo.AutoCommitMarks())
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		fetches := client.PollRecords(ctx, 100)
		if err := fetches.Err(); err != nil {
			return unlessStopped(ctx, err)
		}
		for record := range fetches.RecordsAll() {
			if err := try(ctx, handler, kafka.Delivery(record), time.Minute); err != nil {
				return unlessStopped(ctx, err)
			}
			client.MarkCommitRecords(record)
		}
	}
}

// loopOnRabbitMQ is a plain loop, which ends at a failure instead of retrying.
func (j job) loopOnRabbitMQ(ctx context.Context, handler outbox.Transport) error {
	conn, err := amqp091.Dial(j.RabbitMQ)
	if err != nil {
		return err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if err := ch.Qos(prefetch, 0, false); err != nil {
		return err
	}
	messages, err := ch.Consume(j.Source, "", false, false, false, false, nil)
	for err == nil {
		select {
		case <-ctx.Done():
			return nil
		case msg, ok := <-messages:
			if !ok {
				return errors.New("the connection closed, or the broker cancelled the consumer")
			}
			if err = try(ctx, handler, amqp.Delivery(msg), 10*time.Second); err == nil {
				err = msg.Ack(false)
			}
		}
	}
	return unlessStopped(ctx, err)
}

func try(
	ctx context.Context, handler outbox.Transport, d outbox.Delivery, timeout time.Duration,
) (err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("panic: %v", value)
		}
	}()
	_, err = handler.Send(ctx, d)
	return err
}

func unlessStopped(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// route runs Watermill's router without middleware. On Kafka, it handles all partitions at once.
func (j job) route(ctx context.Context, handler outbox.Transport) error {
	subscriber, err := j.subscriber()
	if err != nil {
		return err
	}
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	if err != nil {
		return err
	}
	router.AddNoPublisherHandler("warehouse", j.Source, subscriber, func(msg *message.Message) error {
		_, err := handler.Send(msg.Context(), outbox.Delivery{
			MessageID: msg.Metadata[kafka.HeaderMessageID], Topic: eventTopic, Type: eventType,
			Payload: []byte(msg.Payload), Headers: msg.Metadata, Attempt: 1,
		})
		return err
	})
	return router.Run(ctx)
}

func (j job) subscriber() (message.Subscriber, error) {
	if j.RabbitMQ != "" {
		cfg := wamqp.NewDurableQueueConfig(j.RabbitMQ)
		cfg.Queue.Arguments, cfg.Consume.Qos.PrefetchCount = quorum, prefetch
		cfg.Marshaler = unmarshaler{}
		return wamqp.NewSubscriber(cfg, watermill.NopLogger{})
	}
	cfg := wkafka.DefaultSaramaSubscriberConfig()
	cfg.Version, cfg.Consumer.Offsets.Initial = sarama.MaxVersion, sarama.OffsetOldest
	if j.Proxy != "" {
		cfg.Net.Proxy.Enable, cfg.Net.Proxy.Dialer = true, detour(j.Proxy)
	}
	return wkafka.NewSubscriber(wkafka.SubscriberConfig{
		Brokers: j.Kafka, ConsumerGroup: j.Group, OverwriteSaramaConfig: cfg,
		Unmarshaler: wkafka.DefaultMarshaler{},
	}, watermill.NopLogger{})
}

// unmarshaler passes on a message's ID, which Watermill's default would drop, under the same name
// as on Kafka.
type unmarshaler struct{ wamqp.DefaultMarshaler }

// Unmarshal converts a message from RabbitMQ.
func (unmarshaler) Unmarshal(d amqp091.Delivery) (*message.Message, error) {
	msg := message.NewMessage(d.MessageId, d.Body)
	msg.Metadata.Set(kafka.HeaderMessageID, d.MessageId)
	return msg, nil
}
