# docker build --tag lanemq . && docker run --stop-timeout 60 --publish 6632:6632 --volume lanemq:/data lanemq

# Only the manifests, so that this stage stays cached when the sources change.
FROM node:26-slim AS dependencies
WORKDIR /source
COPY package.json package-lock.json ./
COPY packages/broker/package.json packages/broker/
COPY packages/client/package.json packages/client/
COPY packages/dashboard/package.json packages/dashboard/
COPY packages/protocol/package.json packages/protocol/
COPY packages/tasks/package.json packages/tasks/
RUN npm ci --ignore-scripts --no-audit --no-fund --cache /tmp/npm && rm -r /tmp/npm

# scripts/release.mjs makes the other artifacts from this stage too.
FROM dependencies AS build
COPY . .
RUN node scripts/install-broker.mjs /app

FROM node:26-slim
WORKDIR /app
COPY --from=build /app /app
RUN mkdir node_modules/.bin && ln -s ../lanemq/bin/lanemq.js node_modules/.bin/lanemq \
  && mkdir /data && chown node:node /data
ENV PATH=/app/node_modules/.bin:$PATH \
  LANEMQ_HOST=:: \
  LANEMQ_HEALTH_PORT=9632 \
  LANEMQ_DATA=/data \
  LANEMQ_AUTH=tokens
USER node
VOLUME /data
EXPOSE 6632
# The health port is plain HTTP, whatever the port and TLS settings of the API.
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s \
  CMD ["node", "-e", "fetch('http://127.0.0.1:' + process.env.LANEMQ_HEALTH_PORT + '/health').then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))"]
# The broker is process 1 and gets SIGTERM itself: it answers open requests and closes its log.
# An image cannot set its stop timeout, and Docker's 10 seconds are too short for a cluster member: pass --stop-timeout 60.
CMD ["node", "/app/node_modules/lanemq/bin/lanemq.js", "serve"]
