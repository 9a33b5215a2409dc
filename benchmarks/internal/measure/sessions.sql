-- The sessions of the handler that is written by hand. They have only what its check needs, in plain columns.
CREATE TABLE peer_sessions (
    id         text PRIMARY KEY,
    is_revoked boolean NOT NULL DEFAULT false,
    expires_at timestamptz NOT NULL
);

-- The rows that a registration and a login leave for each clerk, and the same sessions for the handler. Real logins
-- would need the role identity, and a minute for hashing the passwords.
WITH clerks AS (
    SELECT 'clerk-' || n AS id, now() + interval '1 day' AS expires_at, encode(sha256(''), 'base64') AS hash
    FROM generate_series(0, {clerks} - 1) AS n
), users AS (
    INSERT INTO {accounts}.users (id, version, changed_at, state)
    SELECT id, 4, now(), jsonb_build_object(
        'status', 'USER_STATUS_ACTIVE', 'since', now(), 'email', id || '@example.com', 'name', id,
        'roles', ARRAY['clerk'], 'registeredAt', now(), 'credential', '$argon2id$v=19$m=19456,t=2,p=1$' || hash,
        'credentialVersion', '1', 'passwordChangedAt', now(), 'lastLoginAt', now(),
        'devices', ARRAY[jsonb_build_object('device', hash, 'label', 'Firefox on Linux', 'rememberedAt', now())])
    FROM clerks
), sessions AS (
    INSERT INTO {accounts}.sessions (id, version, changed_at, state)
    SELECT id, 1, now(), jsonb_build_object(
        'status', 'SESSION_STATUS_ACTIVE', 'user', id, 'methods', ARRAY['password'], 'authenticatedAt', now(),
        'origin', jsonb_build_object('source', hash, 'device', hash), 'startedAt', now(), 'refreshedAt', now(),
        'expiresAt', expires_at, 'idleExpiresAt', expires_at, 'idle', '3600s', 'token', hash)
    FROM clerks
)
INSERT INTO peer_sessions (id, expires_at) SELECT id, expires_at FROM clerks;
