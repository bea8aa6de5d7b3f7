declare module 'aws4' {
  interface Request {
    host: string;
    method: string;
    path: string;
    service: string;
    region: string;
    headers: Record<string, string>;
  }

  const aws4: {
    /** Adds `Host`, `Authorization` and the session token to the headers. */
    sign(
      request: Request,
      credentials: { accessKeyId: string; secretAccessKey: string; sessionToken: string },
    ): Request;
  };
  export default aws4;
}
