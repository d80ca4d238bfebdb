// TLS and login settings.
import { readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { isIP } from 'node:net'
import { checkServerIdentity, createSecureContext, type SecureContext } from 'node:tls'
import { type ChannelCredentials, type ChannelOptions, credentials, Metadata } from '@grpc/grpc-js'
import { refuseUnknown } from './options.js'

/** A client's credentials. Those that the program omits come from the environment variables named here. */
export interface AccessOptions {
  /** HIGHWATER_USER. */
  user?: string
  /** HIGHWATER_PASSWORD, or the file that HIGHWATER_PASSWORD_FILE names. */
  password?: string
  /** A bearer token, instead of a user. HIGHWATER_TOKEN. */
  token?: string
  /** A file with a bearer token, which is read again for each request. HIGHWATER_TOKEN_FILE. */
  tokenFile?: string
  /** Enables TLS: the CA's certificate file, or 'system' for the authorities that Node.js trusts. HIGHWATER_CA. */
  ca?: string
  /** The file with the client's certificate. HIGHWATER_CERT. */
  certificate?: string
  /** The file with the private key of that certificate. HIGHWATER_CERT_KEY. */
  certificateKey?: string
}

type Login = Pick<AccessOptions, 'user' | 'token' | 'tokenFile'>

export class Access {
  readonly #tls: SecureContext | undefined
  readonly #tokenFile: string | undefined
  #authorization: string | undefined

  constructor(options: AccessOptions) {
    const { user, password, token, tokenFile, ca, certificate, certificateKey, ...unknown } = options
    refuseUnknown(unknown, 'Client')
    this.#tls = tlsContext(ca, certificate, certificateKey)

    const login = chooseLogin({ user, token, tokenFile })
    this.#tokenFile = login.tokenFile
    if (login.user) {
      const pair = `${login.user}:${password ?? passwordOfEnvironment(login.user)}`
      this.#authorization = `Basic ${Buffer.from(pair).toString('base64')}`
    } else if (password !== undefined) {
      throw new TypeError('a password needs a user: give user, or set HIGHWATER_USER')
    } else if (login.tokenFile) {
      this.#authorization = bearer(decode(readFileSync(login.tokenFile)))
    } else if (login.token) {
      this.#authorization = bearer(login.token)
    }
  }

  /** Returns how a channel to this host is secured. */
  security(host: string): { credentials: ChannelCredentials; options?: ChannelOptions } {
    if (!this.#tls) return { credentials: credentials.createInsecure() }
    if (!isIP(host)) return { credentials: credentials.createFromSecureContext(this.#tls) }
    // gRPC sends the host as the TLS server name, for which Node.js does not allow an IP address. So a placeholder is
    // sent, and the certificate is still checked against the address.
    return {
      credentials: credentials.createFromSecureContext(this.#tls, {
        checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
      }),
      options: { 'grpc.ssl_target_name_override': 'highwater.invalid' },
    }
  }

  /** Returns the metadata of the next call. */
  async metadata(): Promise<Metadata> {
    if (this.#tokenFile) {
      try {
        this.#authorization = bearer(decode(await readFile(this.#tokenFile)))
      } catch {
        // The file may be missing or empty while it is replaced, so the previous token stays in use.
      }
    }
    const metadata = new Metadata()
    if (this.#authorization) metadata.set('authorization', this.#authorization)
    return metadata
  }
}

function chooseLogin(given: Login): Login {
  const count = (login: Login) => Object.values(login).filter(Boolean).length
  let login = given
  if (count(login) === 0) login = { user: process.env.HIGHWATER_USER, tokenFile: process.env.HIGHWATER_TOKEN_FILE }
  if (count(login) === 0) login = { token: process.env.HIGHWATER_TOKEN }
  if (count(login) > 1) throw new TypeError('give only one of user, token and tokenFile')
  return login
}

function passwordOfEnvironment(user: string): string {
  if (process.env.HIGHWATER_PASSWORD !== undefined) return process.env.HIGHWATER_PASSWORD
  const file = process.env.HIGHWATER_PASSWORD_FILE
  if (!file) throw new TypeError(`the user ${user} needs a password: give password, or set HIGHWATER_PASSWORD`)
  return decode(readFileSync(file)).replace(/[\r\n]+$/, '')
}

function bearer(text: string): string {
  const token = text.trim()
  if (!/^[!-~]+$/.test(token)) throw new TypeError('a token must be one line of ASCII characters without spaces')
  return `Bearer ${token}`
}

function tlsContext(
  ca = process.env.HIGHWATER_CA,
  certificate = process.env.HIGHWATER_CERT,
  key = process.env.HIGHWATER_CERT_KEY,
): SecureContext | undefined {
  if (Boolean(certificate) !== Boolean(key))
    throw new TypeError('certificate and certificateKey must be given together')
  if (!ca && !certificate) return undefined
  const authorities = ca === 'system' ? undefined : readPem(ca)
  return createSecureContext({ ca: authorities, cert: readPem(certificate), key: readPem(key) })
}

function readPem(path: string | undefined): string | undefined {
  if (!path) return undefined
  // The error for a missing file would print the text, which may be a private key.
  if (path.includes('-----BEGIN')) throw new TypeError('ca, certificate and certificateKey take the path of a file')
  const text = decode(readFileSync(path))
  if (!text.includes('-----BEGIN')) {
    throw new TypeError(`${path} is not in PEM; 'openssl x509 -inform der -in FILE' converts a DER file`)
  }
  return text
}

/** Returns the text of a file without a byte-order mark. Windows PowerShell writes its files in UTF-16. */
function decode(content: Buffer): string {
  const isUtf16 = content[0] === 0xff && content[1] === 0xfe
  return new TextDecoder(isUtf16 ? 'utf-16le' : 'utf-8').decode(content)
}
