# docker build --tag lanemq . && docker run --publish 6632:6632 --volume lanemq:/data lanemq
FROM node:24-slim AS build
WORKDIR /source
COPY . .
RUN npm ci --no-audit --no-fund
RUN mkdir /packages && npm pack --pack-destination /packages

FROM node:24-slim
WORKDIR /app
COPY --from=build /packages /packages
RUN echo '{"private":true}' > package.json \
  && npm install --no-audit --no-fund /packages/*.tgz @aws-sdk/credential-providers@3 \
  && rm -rf /packages /root/.npm \
  && mkdir /data && chown node:node /data
ENV PATH=/app/node_modules/.bin:$PATH \
  LANEMQ_HOST=0.0.0.0 \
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
CMD ["node", "/app/node_modules/lanemq/bin/lanemq.js", "serve"]
