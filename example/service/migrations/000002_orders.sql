-- +goose Up
CREATE TABLE orders (
  tenant_id text NOT NULL,
  id text NOT NULL,
  email text NOT NULL,
  product text NOT NULL,
  quantity integer NOT NULL,
  email_failed boolean NOT NULL,
  PRIMARY KEY (tenant_id, id)
);

CREATE TABLE endpoints (
  tenant_id text NOT NULL,
  url text NOT NULL,
  secret text NOT NULL,
  PRIMARY KEY (tenant_id, url)
);
